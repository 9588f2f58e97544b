#!/bin/bash
# Linux's own clients, for NFS 4.2, NFS 4.1 and SMB, save files from a virtual machine while cairn-gateway fails over twice. First the
# serving gateway is killed, with writes that it has accepted but not committed. Then its successor is cut off from the cluster.
# No synced write is lost, the NFS programs see no error and keep their open files and locks, and all are back within LIMIT seconds (35),
# which is too short for a grace period that does not end early.
. "$(dirname "$0")/../../lib/integration.sh"
. "$lib/in_vm.sh"
nfs_clients="nfs4.2 nfs4.1" clients="$nfs_clients smb"

# ---- in the virtual machine ----

mounts_as() { mkdir "/mnt/$1" && mount "${@:3}" "/mnt/$1" && grep -E " /mnt/$1 .*$2" /proc/mounts; } # CLIENT PATTERN ARGUMENTS...
save_files() { python3 -S "$here/kernel_clients.py" save "$work" $clients >> "$work/saved"; }
run_clients() { # ADDRESS
    # The helpers come from the tree, because nfs-common would start rpcbind on the developer's machine.
    cp --remove-destination "$work"/tree/sbin/mount.{nfs,nfs4,cifs} /usr/sbin
    ip address add 10.0.0.41/24 dev eth0 && ip link set eth0 up && modprobe -a nfsv4 cifs
    tell booted && hear ready
    check "NFS mounts as in the guide: 4.2, hard" mounts_as nfs4.2 'vers=4\.2,.*,hard,' -t nfs4 "$1:/shared"
    check "NFS 4.1 mounts" mounts_as nfs4.1 'vers=4\.1,.*,hard,' -t nfs4 -o vers=4.1 "$1:/shared"
    check "SMB mounts" mounts_as smb 'vers=3' -t cifs -o username=ann,password=secret,uid=1500 "//$1/shared"
    [ $failed_steps -eq 0 ] || return
    tell mounted
    check "the programs run to their end" save_files
    check "the clients unmount" umount /mnt/{nfs4.2,nfs4.1,smb}
}
vm_begin t0236-kernel-clients

# ---- outside ----

. "$here/gateways.sh"
finish_all() { local code=$?; [ ! -e "$work/qemu.pid" ] || vm_cut_power; (exit $code); machines_finish; }
trap finish_all EXIT
gateways_up nfs-common cifs-utils
tap=cairn-$$ # QEMU creates it in this machine's network, and keeps it when it moves
: > "$work/saved"
VM_TAP=$tap vm_start run_clients $floating
for host in g1 g2; do
    check "$host mounts its export" add_client n1 $host --only /gateway
    check "$host is set up" on $host "${setup[@]}"
done
check "a user" add_user g2
check "one serves, and one is the standby" are_ready
for client in $clients; do on pc install -d -o ann "$exported/shared/$client"; done
cp "$here/kernel_clients.py" "$(seen pc /usr/local/bin)"
connect_vm() { hear booted && ip link set $tap netns "$(net switch)" && ip -n "$(net switch)" link set $tap master bridge up; }
check "the virtual machine is on the switch" connect_vm
stop_if_failed
tell ready
hear mounted || { vm_wait; exit 1; }

line_count() { wc -l < "$work/saved"; }
# The first file after a fault may have been acknowledged before it.
has_saved() { [ "$(tail -n +$(($2 + 1)) "$work/saved" | grep -c "^$1 saved [0-9]")" -ge 2 ]; } # CLIENT AFTER-LINE
each_nfs() { local client; for client in $nfs_clients; do "$@" "$client" || return; done; }
has_said() { grep -x "$2 $1" "$work/saved"; } # TEXT CLIENT
lock_is() { prints "^$1$" on pc kernel_clients.py lock "$exported/shared/$2/locked"; } # STATE CLIENT
verify() { on pc kernel_clients.py verify $exported/shared < "$work/saved"; }
for client in $clients; do check "$client saves files" wait_for 90 has_saved "$client" 0; done
check "the large files are open" wait_for 30 each_nfs has_said "opened large"
check "another host sees the NFS locks" each_nfs lock_is held
stop_if_failed

# Each fault has a function that begins it and one that ends it. Both get the gateway.
# While the chunkservers stall, the large files get no further than the gateway's memory. The clients must send them again.
has_large_file() { [ "$(stat -c %s "$(seen "$1")/shared/$2/large")" = $((3 << 20)) ]; } # HOST CLIENT
killed_begin() {
    local chunkservers code=0
    chunkservers=$(for host in n1 n2 n3; do pids_of $host cairn-chunkserver.service; done)
    kill -STOP $chunkservers && tell large && wait_for 30 each_nfs has_large_file "$1" && ! grep "saved large" "$work/saved" &&
        began=$SECONDS && crash "$1" || code=1
    kill -CONT $chunkservers && return $code
}
killed_end() { revive "$1" && wait_for 30 each_nfs has_said "saved large"; }
cut_begin() { drop_packets "$1" "$cluster_addresses"; }
cut_end() { wait_for 20 lacks_address "$1" && heal "$1"; }

are_back() { # AFTER-LINE: notes in `back` how long each client has taken
    local client
    for client in $clients; do [ -n "${back[$client]:-}" ] || ! has_saved "$client" "$1" || back[$client]=$((SECONDS - began)); done
    [ ${#back[@]} -eq "$(wc -w <<< "$clients")" ]
}
is_within_limit() { local seconds; for seconds in "${back[@]}"; do [ "$seconds" -le "${LIMIT:-35}" ] || return; done; }
fail_over() { # FAULT
    local old=$serving new=$standby began=$SECONDS client
    local -A back=()
    check "$1: $old" "$1_begin" $old
    check "$1: $new takes over" wait_for 60 is $new serving
    check "$1: all clients save files again" wait_for 120 are_back "$(line_count)"
    echo "# $1:$(for client in $clients; do echo -n " $client after ${back[$client]:-?} s,"; done) load $(cut -d' ' -f1 /proc/loadavg)"
    check "$1: service is back in time" is_within_limit
    check "$1: $old comes back" "$1_end" $old
    check "$1: as the standby" wait_for 60 eval "are_ready && is $old standby"
    check "$1: the NFS programs have seen no error" eval '! grep "^nfs.* error" "$work/saved"'
    check "$1: they still have their locks" each_nfs lock_is held
    check "$1: no synced write is lost" verify
    stop_if_failed
}
fail_over killed
fail_over cut

tell stop
if wait_for 60 eval '! kill -0 $vm'; then vm_wait; else not_ok "the programs end, and the clients unmount"; fi
check "control: the locks are free when the programs have ended" each_nfs lock_is free
check "at the end no synced write is lost" verify
{ cat "$work/step.out"; grep '^smb error' "$work/saved"; } | sed 's/^/# /'
