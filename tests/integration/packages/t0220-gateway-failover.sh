#!/bin/bash
# cairn-gateway with real smbd and Ganesha, while a desktop saves files by SMB and NFS. The serving gateway is killed, frozen and
# woken, and cut off from the cluster, ROUNDS times each (5). No acknowledged write is lost, a former gateway changes nothing, the NFS
# client keeps its handles and its lock, and service is back within LIMIT seconds (20). Then once each: the mount hangs, the gateway
# dies while the chunkservers stall, events that must not move the address, and a cluster without a quorum.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0220-gateway-failover
. "$here/gateways.sh"
gateways_up
for host in g1 g2; do
    check "$host mounts its export" add_client n1 $host --only /gateway
    check "$host is set up" on $host "${setup[@]}"
done
check "a user" add_user g2
check "one serves, and one is the standby" are_ready
on pc install -d -o ann $exported/shared/{smb,nfs}
for protocol in smb nfs; do on pc setsid -f desktop.py $protocol $floating > "$work/$protocol.out" 2>&1; done
check "the desktop saves files" wait_for 60 on pc desktop.py back 0 0
stop_if_failed

# ---- clients whose changes reach a gateway that has lost the lock ----

fill_late() { # TEXT: in place, so that open files stay the same files
    on pc sh -c 'cd "$0" && for name in smb-write smb-truncate smb-remove nfs-write nfs-rename nfs-remove; do
        echo "$1" | dd of=$name conv=notrunc,fsync status=none && chown ann $name || exit; done' "$exported/shared/$late" "$1"
}
late_state() { on pc sh -c 'cd "$0" && ls -l --full-time . && grep -r . | sort' "$exported/shared/$late"; }
late_connect() {
    late=late$((++late_count))
    on pc install -d -o ann "$exported/shared/$late" && fill_late "before the fault" || return
    exec {late_input}> >(on pc desktop.py late "$(address $serving)" $floating $late > "$work/$late" 2>&1)
    wait_for 60 grep -x ready "$work/$late" || ! cat "$work/$late"
}
late_step() { echo >&$late_input; }
late_results() { [ "$(grep -cE "^(smb|nfs) \w+: ($1)$" "$work/$late")" = 8 ] || ! cat "$work/$late"; } # PATTERN
late_note() { fill_late "after the takeover" && late_state > "$work/expected"; }
late_is_unchanged() { late_state | diff "$work/expected" -; }
late_count=0

late_control() { late_connect && late_note && late_step && wait_for 30 late_results done && late_step && ! late_is_unchanged; }
check "control: on a healthy gateway the late changes take effect" late_control

# ---- faults ----

has_queued_requests() { [ "$(ip netns exec "$(net "$1")" ss -Htn state established src "$(address "$1")" '( sport = :445 or sport = :2049 )' | awk '$1 > 0' | wc -l)" -ge 8 ]; }
set_frozen() { echo "$2" > "$groups/$(net "$1")/cgroup.freeze"; }

# Each fault has a function that begins it and one that ends it. Both get the gateway.
killed_begin() { crash "$1"; }
killed_end() { revive "$1"; }

frozen_begin() { set_frozen "$1" 1 && late_step && wait_for 10 has_queued_requests "$1" && unplug "$1"; }
# It wakes right after the takeover, while the leases of its NFS clients are still valid. The script would kill the daemons at once, so
# it is held back, and only the mount stands between them and the files. Until the script runs again, pc does not hear this host.
frozen_wake() {
    script_pids=$(pids_of "$1" cairn-gateway.service cairn-gateway)
    kill -STOP $script_pids && drop_packets "$1" "$(address pc)" && plug_in "$1" && set_frozen "$1" 0
}
frozen_end() {
    local io_error='status (0x5|0xc0000185)' code=0
    heal "$1" && wait_for 60 late_results '.*' && late_results "$io_error" || code=1
    kill -CONT $script_pids && wait_for 5 lacks_address "$1" && return $code
}

cut_begin() { drop_packets "$1" "$cluster_addresses" && late_step; }
cut_end() { wait_for 20 lacks_address "$1" && heal "$1" && wait_for 70 late_results '.*' && late_results 'status .*|disconnected'; }

hung_begin() { mount_pids=$(pids_of "$1" mnt-cairn.mount) && kill -STOP $mount_pids; }
hung_end() { wait_for 20 lacks_address "$1" && kill -CONT $mount_pids; }

# With metadata write-behind, the gateway would acknowledge files during the stall, and take them along.
stalled_begin() {
    local chunkservers
    chunkservers=$(for host in n1 n2 n3; do pids_of $host cairn-chunkserver.service; done)
    kill -STOP $chunkservers && sleep 1.5 && crash "$1" && kill -CONT $chunkservers
}
stalled_end() { revive "$1"; }

is_noted() { [ -s "$work/idle" ] && on pc grep ":$(head -n 1 "$work/idle")$" $exported/.gateway/connections; }
has_been_reset() { [ "$(wc -l < "$work/idle")" = 2 ]; }
is_within_limit() { awk -v limit="${LIMIT:-20}" '{ for (i = 1; i <= NF; i++) if ($i <= 0 || $i > limit) exit 1; exit NF != 3 }' <<< "$*"; }
fail_over() { # FAULT ROUND
    local name="$1 $2" old=$serving new=$standby has_late=false began taken smb nfs idle
    [[ $1 != @(frozen|cut) ]] || has_late=true
    on pc desktop.py idle $floating > "$work/idle" &
    wait_for 20 is_noted || not_ok "$name: the gateway notes a connection"
    ! $has_late || check "$name: further clients connect" late_connect
    began=$EPOCHREALTIME
    check "$name: $old" "$1_begin" $old
    check "$name: $new takes over" wait_for 60 is $new serving
    taken=$EPOCHREALTIME
    ! $has_late || { late_step && late_note; }
    [ "$1" != frozen ] || check "$name: $old wakes" frozen_wake $old
    wait_for 90 on pc desktop.py back "$began" "$taken"
    read -r smb nfs < <(on pc desktop.py back "$began" "$taken")
    wait_for 30 has_been_reset
    idle=$(awk -v began="$began" 'NR == 2 { printf "%.1f", $1 - began }' "$work/idle")
    echo "# $name: SMB works after $smb s, NFS after $nfs s, a waiting client is reset after $idle s; load $(cut -d' ' -f1 /proc/loadavg)"
    check "$name: service is back in time" is_within_limit "$smb" "$nfs" "$idle"
    check "$name: $old comes back" "$1_end" $old
    check "$name: as the standby" wait_for 60 eval "are_ready && is $old standby"
    ! $has_late || echo "# $name: the late changes got: $(sed -n 's/.*: //p' "$work/$late" | sort | uniq -c | xargs)"
    ! $has_late || check "$name: and has changed nothing" late_is_unchanged
    check "$name: the desktop still saves files" wait_for 30 on pc desktop.py back 0 "$EPOCHREALTIME"
    check "$name: no file is lost, and NFS has its handles and its lock" on pc desktop.py verify
    stop_if_failed
}
for round in $(seq "${ROUNDS:-5}"); do
    for fault in killed frozen cut; do fail_over $fault "$round"; done
done
fail_over hung once
fail_over stalled once

# ---- no reason to move ----

errors() { on pc cat /var/tmp/{smb,nfs}.log | grep -cv ^saved; }
# undisturbed SECONDS COMMAND...: until so long after the command, no client sees an error
undisturbed() {
    local before host=$serving
    before=$(errors)
    "${@:2}" && wait_for 60 on pc desktop.py back 0 $((EPOCHSECONDS + $1)) && [ "$(errors)" = "$before" ] && is $host serving
}
kill_leader() { kill -9 $(pids_of "n$(on n1 cairn status -o json | python3 -c 'import json, sys; print(json.load(sys.stdin)["meta"]["leader"])')" cairn-metaserver.service); }
check "the cluster is healthy" gets_well n1
check "the gateways lose each other, and nothing moves" undisturbed 8 drop_packets g1 "$(address g2)"
check "cairn-mount --replace moves nothing" undisturbed 8 on $serving cairn-mount --replace
check "nor does the death of the leader" undisturbed 20 kill_leader

metaservers() { for host in n1 n2; do on $host systemctl "$1" cairn-metaserver || return; done; }
check "without a quorum no gateway serves" eval 'metaservers stop && wait_for 25 lacks_address $serving && lacks_address $standby'
check "with a quorum one serves again" eval 'metaservers start && wait_for 90 are_ready && wait_for 60 on pc desktop.py back 0 $EPOCHREALTIME'
check "at the end no file is lost" on pc desktop.py verify
sed 's/^/# /' "$work/step.out"
