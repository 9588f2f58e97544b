#!/bin/bash
# cairn-gateway from its package, by docs/guide/gateways.md: bad input and a missing mount serve nothing, health tells the truth, a
# daemon that keeps ending moves the address, and passwords, the SID, Windows ACLs and Previous Versions are the same on both hosts.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0221-gateway-setup
. "$here/gateways.sh"
gateways_up

# rejects HOST STATUS PATTERN ARGUMENTS...
rejects() { local status=0; on "$1" cairn-gateway "${@:4}" > "$work/said" 2>&1 || status=$?; cat "$work/said"; [ $status = "$2" ] && grep -qE -- "$3" "$work/said"; }
serves_nothing() { lacks_address "$1" && [ -z "$(on "$1" ss -Hltn '( sport = :445 or sport = :2049 )')" ]; }
smb() { on pc smbclient //$floating/shared -U ann%secret -c "$1"; }
health_says() { wait_for "$1" prints "$2" on n1 cairn health || prints "$2" on n1 cairn health; } # SECONDS PATTERN
journal_says() { on "$1" journalctl -b -u cairn-gateway | grep -E "$2"; }

# g1 reaches the cluster through a second interface, so that it can lose only its clients.
second_card() {
    local host g1; g1=$(net g1)
    ip -n "$(net switch)" link add v-storage up master bridge type veth peer name storage netns "$g1" &&
        ip netns exec "$g1" sysctl -q net.ipv4.conf.all.arp_ignore=1 &&
        ip -n "$g1" address add 10.0.1.21/32 dev storage && ip -n "$g1" link set storage up || return
    for host in n1 n2 n3; do
        ip -n "$g1" route add "$(address $host)" dev storage && ip -n "$(net $host)" route add 10.0.1.21 dev card || return
    done
}
check "g1 has a storage network" second_card

check "without a mount" rejects g1 1 'Cairn is not mounted' "${setup[@]:1}"
check "g1 mounts its export" add_client n1 g1 --only /gateway
check "g2 mounts its export" add_client n1 g2 --only /gateway
while IFS='|' read -r status pattern arguments; do
    check "refused: $arguments" rejects g1 "$status" "$pattern" $arguments < /dev/null
done << TABLE
2|unknown command|start
2|only for the service|run
1|not a gateway|status
2|address is missing|setup --smb
2|nothing to serve|setup $floating/24
2|unknown option|setup $floating/24 --smb --afp
2|with a prefix length|setup $floating --smb
2|with a prefix length|setup 10.0.0.256/24 --smb
2|with a prefix length|setup fd00::1/64 --smb
2|cannot be a floating address|setup 10.0.0.255/24 --smb
2|needs the networks|setup $floating/24 --nfs --smb
2|not an IPv4 network|setup $floating/24 --nfs 10.0.0.0/24;}
1|no address in the network|setup 10.9.0.100/24 --smb
1|use $floating/24|setup $floating/16 --smb
1|already an address of this host|setup $(address g1)/24 --smb
1|another machine is already using|setup $(address pc)/24 --smb
TABLE
check "refused: without root" prints 'needs root' on g1 setpriv --reuid ann "${setup[@]}"
check "none of that has configured anything" on g1 sh -c '! grep -e cairn-gateway -e dirsync /etc/fstab /etc/samba/smb.conf && test ! -e /etc/cairn/gateway.conf'
check "nor serves" serves_nothing g1
exec 7< "$(seen g1)"
check "refused: a mount that is in use" rejects g1 1 'still using the mount' "${setup[@]:1}" 7<&-
exec 7<&-

on g2 useradd -u 1501 bob
check "g1 has a Samba user from earlier days" on g1 sh -c 'useradd -u 1501 bob && printf "old\nold\n" | smbpasswd -s -a bob'
check "g1 is set up" prints '^serving' on g1 "${setup[@]}"
check "a user" add_user g1
check "SMB works" smb "put /etc/passwd first"
check "health misses a standby" health_says 10 "GATEWAY_ALONE  g1 serves $floating .* no standby"
check "refused: a second host with other settings" rejects g2 1 "to add a standby, run: sudo ${setup[*]}" setup 10.0.0.101/24 --smb
check "Debian's own services run, as after an install" on g2 systemctl start smbd nfs-ganesha
check "g2 is set up" prints '^standby' on g2 "${setup[@]}"
check "a standby serves nothing" serves_nothing g2
check "health is OK" gets_well n1
check "the list has both" prints "^g2 +$floating +standby" on n1 cairn gateway ls
check "a confined client does not see it" prints 'No gateway is listed' on g1 cairn gateway ls
check "only root reads the passwords" test -z "$(on pc find $exported/.gateway -maxdepth 1 -perm /077)"
stop_if_failed

# ---- what both hosts share ----

for host in g1 g2; do on $host sed -i 's/^vfs objects = .*/& acl_xattr/' /etc/samba/smb.conf; done
smbd_pid() { on "$1" cat /run/samba/smbd.pid; }
before=$(smbd_pid g1)
check "setup can be repeated" prints '^serving' on g1 "${setup[@]}"
check "it keeps changes, and restarts nothing" eval 'on g1 grep acl_xattr /etc/samba/smb.conf && [ "$(smbd_pid g1)" = "$before" ]'
moves_to() { on $serving systemctl restart cairn-gateway && wait_for 60 eval "are_ready && is $1 serving"; }
acls() { on pc smbcacls //$floating/shared -U ann%secret --numeric "$@"; }
sid() { on pc rpcclient $floating -U ann%secret -c 'lookupnames ann' | grep -oE 'S-1-5-21[0-9-]+'; }
first_sid=$(sid)
are_ready > /dev/null
check "a restart moves the address" moves_to g2
check "the password is valid there" smb "put /etc/passwd guarded"
check "so is that of the earlier user" on pc smbclient //$floating/shared -U bob%old -c ls
check "the server has the same SID" prints "${first_sid:-none}" sid
check "a Windows ACL denies writing" acls guarded --add ACL:S-1-1-0:1/0x0/0x00000002
check "a snapshot schedule" on n1 cairn snapshot schedule cairn:/gateway/shared --weekly 2
version() { smb "allinfo first" | grep -oE '@GMT-[0-9.-]+' | sort | sed -n 1p | grep .; }
check "SMB lists a previous version" wait_for 60 version
check "the file changes" smb "put /etc/group first"

# ---- a daemon that keeps ending ----

ends_and_returns() { # DAEMON SIGNAL
    local pid
    pid=$(pids_of g2 cairn-gateway.service "$1" | head -n 1)
    kill "-$2" "$pid" && wait_for 30 eval "[ ! -e /proc/$pid ] && pids_of g2 cairn-gateway.service $1 | grep ." && wait_for 30 smb ls && is g2 serving
}
check "smbd is restarted after SIGTERM" ends_and_returns smbd TERM
check "Ganesha is restarted" ends_and_returns ganesha.nfsd KILL
check "and again" ends_and_returns ganesha.nfsd KILL
kill -9 $(pids_of g2 cairn-gateway.service ganesha.nfsd)
check "the third time the address moves" wait_for 60 eval 'are_ready && is g1 serving'
check "and the journal says why" journal_says g2 'ganesha.nfsd has ended 3 times'
check "the ACL is the same there" prints 'ACL:S-1-1-0:1/0x0/0x00000002' acls guarded
check "it refuses a write" prints ACCESS_DENIED smb "put /etc/group guarded"
check "but not a read" smb "get guarded /tmp/guarded"
check "the previous version has the old contents" eval 'smb "get $(version)/first /tmp/previous" && on pc cmp /etc/passwd /tmp/previous'
check "so has the file in .snap" eval 'smb "get .snap/$(on pc ls $exported/shared/.snap | head -n 1)/first /tmp/snapped" && on pc cmp /etc/passwd /tmp/snapped'

ip -n "$(net switch)" link set v-g1 down
check "a gateway without a link to its clients gives the address up" wait_for 15 lacks_address g1
check "and says why" wait_for 5 journal_says g1 'link of card is down, so'
ip -n "$(net switch)" link set v-g1 up
check "and becomes the standby" wait_for 60 eval 'are_ready && is g2 serving'

check "the file of passwords is replaced, as by a snapshot restore" on pc sh -c 'cd "$0" && cp -p passdb.tdb new && mv new passdb.tdb' $exported/.gateway
check "a user is removed" on g2 smbpasswd -x bob
check "and cannot log in" wait_for 30 prints LOGON_FAILURE on pc smbclient //$floating/shared -U bob%old -c ls

# ---- hosts that must not serve ----

check "the standby's smb.conf is broken" on g1 sh -c 'cp /etc/samba/smb.conf /tmp && echo "read only = perhaps" >> /etc/samba/smb.conf'
check "health notices before the standby is needed" health_says 30 'GATEWAY_ALONE  g2 .* g1 is not ready \(failed\)'
on g1 cp /tmp/smb.conf /etc/samba

on g1 sed -i 's|^/etc/cairn |/etc/nothing |' /etc/fstab
has_booted() { is_up g1 > "$work/booted"; grep -E 'running|degraded' "$work/booted"; }
check "g1 boots without Cairn" eval 'crash g1 && plug_in g1 && switch_on g1 && wait_for 60 has_booted'
check "g2 is stopped" on g2 systemctl stop cairn-gateway
check "g1 says that the mount is missing" wait_for 30 journal_says g1 'Cairn is not mounted at /mnt/cairn'
check "no host serves" eval 'serves_nothing g1 && serves_nothing g2'
check "nothing is written below the mount point" test -z "$(on g1 ls -A /mnt/cairn)"
check "health says so" health_says 10 "GATEWAY_DOWN  no gateway serves $floating"
on g1 sh -c "sed -i 's|^/etc/nothing |/etc/cairn |; s/,dirsync//' /etc/fstab && systemctl daemon-reload"
check "the service retries the mount, but refuses one with write-behind" wait_for 60 journal_says g1 'mounted without dirsync'
check "and serves nothing" serves_nothing g1
check "setup repairs that, and takes a further NFS network" prints '^serving' on g1 "${setup[@]}" --nfs 10.0.7.5
check "SMB works again" smb ls
check "NFS too" on pc python3 -c "import sys; sys.path.append('/usr/local/bin'); import nfs41; nfs41.Client('$floating', 'pc').find('shared/first')"
check "the share is replaced, as by a restore" on pc sh -c 'cd "$0" && mv shared old && mkdir shared && touch shared/newer' $exported
check "NFS serves the new one" wait_for 60 on pc python3 -c "import sys; sys.path.append('/usr/local/bin'); import nfs41; nfs41.Client('$floating', 'pc').find('shared/newer')"
on g2 systemctl start cairn-gateway
check "g2, with the old settings, is no standby" wait_for 20 journal_says g2 'another gateway has changed the settings'
on g2 systemctl stop cairn-gateway

# ---- the end of a gateway ----

check "g1 cannot speak for g2" prints 'not a gateway|no admin rights' on g1 cairn gateway forget g2
check "a server forgets g2" on n1 cairn gateway forget g2
check "g1 is removed" on g1 cairn-gateway remove
check "it serves nothing" serves_nothing g1
check "health expects no gateway" gets_well n1
check "the package is removed from a running gateway" eval 'on g2 "${setup[@]}" && is g2 serving && on g2 dpkg -r cairn-gateway'
check "which then serves nothing" serves_nothing g2
