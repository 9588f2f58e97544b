#!/bin/bash
# An operator types each command of docs/guide/second-site.md. PostgreSQL runs on the client, and moves from site to site.
# M4: the keys of the first site are worth nothing at the second. M11: nor are the NFS handles, although the gateway g1 keeps its address.
# M13: the settings survive the round trip.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0223-second-site
exec < /dev/null
hosts="a1 a2 b1 b2 web1 g1"
declare -A number=([a1]=11 [a2]=12 [b1]=21 [b2]=22 [web1]=31 [g1]=41)
. "$lib/machines.sh"
. "$here/reader.sh"
check "the packages are built" build_packages
check "a bare Debian 12" make_tree
mkdir -p "$tree/etc/postgresql-common" && echo 'create_main_cluster = false' > "$tree/etc/postgresql-common/createcluster.conf"
check "install" install "$packages" systemd-sysv dbus sudo postgresql
check "and the gateway" eval 'cp "$packages"/cairn-gateway_*.deb "$tree/gateway.deb" && add_packages /gateway.deb nfs-ganesha nfs-ganesha-vfs &&
    chroot "$tree" systemctl --quiet disable nfs-ganesha && chroot "$tree" systemctl --quiet mask run-rpc_pipefs.mount var-lib-nfs-rpc_pipefs.mount'
add_operator
machines_start

bin=$(cd "$tree" && ls -d usr/lib/postgresql/*/bin)
pg() { on "$1" runuser -u postgres -- env -C / "/$bin/$2" "${@:3}"; } # HOST PROGRAM ARGUMENTS...
start_at() { pg "$1" pg_ctl -D "$2" -w -t 120 -l /tmp/postgres.log start > /dev/null || ! on "$1" tail /tmp/postgres.log; }
ask() { pg "$1" psql -qAt -c "$2" postgres; }
transactions() { ask "$1" 'SELECT count(*) FROM pgbench_history'; }
is_consistent() { # HOST: each transaction has changed four tables by the same amount
    pg "$1" pg_amcheck --install-missing --heapallindexed postgres && ask "$1" "SELECT count(DISTINCT s) FROM (
        SELECT sum(abalance) s FROM pgbench_accounts UNION ALL SELECT sum(bbalance) FROM pgbench_branches UNION ALL
        SELECT sum(tbalance) FROM pgbench_tellers UNION ALL SELECT sum(delta) FROM pgbench_history) sums" | grep -x 1
}
make_database() {
    on web1 install -d -o postgres -m 700 /mnt/cairn/db && pg web1 initdb --data-checksums -D /mnt/cairn/db &&
        start_at web1 /mnt/cairn/db && pg web1 pgbench -iq postgres && pg web1 pgbench -nt 20 postgres
}
fails() { ! "${@:2}" > "$work/printed" 2>&1 && grep -E "$1" "$work/printed" || ! cat "$work/printed"; } # PATTERN COMMAND...
received() { on "$1" awk '/:/ && $1 != "lo:" { sum += $2 } END { print sum }' /proc/net/dev; }

check "the first site" make_cluster a1 a2
check "the second site" make_cluster b1 b2
check "a client" add_client a1 web1
check "a database" make_database
directory=db
check "a bind mount" on web1 sh -c 'mkdir /projects /mnt/cairn/projects && echo "/mnt/cairn/projects /projects none bind" >> /etc/fstab && mount /projects'
check "a large file, and a quota" on web1 sh -c 'mkdir /mnt/cairn/old && head -c 200M /dev/urandom > /mnt/cairn/old/large && sync /mnt/cairn'
on a1 cairn quota set cairn:/old --size 1G > /dev/null
check "more settings" on a1 sh -c 'cairn quota set --user 1500 --size 3G && cairn snapshot schedule cairn:/old --weekly 3 &&
    cairn client add lab --squash-root && cairn client add ann --only /ann --as 1500:100 --space 1G'
settings() { # HOST
    on "$1" sh -c 'cairn client ls -o json && cairn quota ls -o json && cairn quota ls --users -o json && cairn snapshot ls -o json' |
        python3 "$here/settings.py"
}
serve_nfs() { # SERVER
    add_client "$1" g1 --only /gateway && on g1 sh -c 'cairn-gateway setup 10.0.0.100/24 --nfs 10.0.0.0/24 && chown 1500 /mnt/cairn/shared'
}
nfs() { ip netns exec "$(net web1)" env PYTHONPATH="$here" python3 -Bc "import nfs41, pickle
c = nfs41.Client('10.0.0.100', 'web1'); c.end_reclaim(); kept = '$work/handles'
$1
c.unmount()"; }
check "a gateway" serve_nfs a1
check "an NFS client keeps 20 handles" wait_for 90 nfs "
files = [c.create(c.find('shared'), str(n)) for n in range(20)]
for file in files: c.write(file, 0, b'first', 2), c.close(file)
pickle.dump([handle for handle, _ in files], open(kept, 'wb'))"
settings a1 > "$work/first"
check "the dump has all kinds of settings" test "$(cut -d' ' -f1 "$work/first" | sort -u | xargs)" = "client quota schedule user"

# ---- mistakes ----
on a1 cairn client add site-b --mirror > "$work/line"
check "a join line of a client is refused" fails 'does not know this key as that of a standby' \
    on b1 cairn mirror follow "$(on a1 cairn client add web1 | line_of -)"
check "so is a cluster's own" fails 'second site' on a2 cairn mirror follow "$(line_of "$work/line")"
on b1 cairn cp /etc/passwd cairn:/mine > /dev/null
check "a standby that is not empty is refused" fails 'not empty' on b1 cairn mirror follow "$(line_of "$work/line")" --yes
check "and keeps its file" on b1 sh -c 'cairn cat cairn:/mine | cmp - /etc/passwd && cairn rm cairn:/mine'
[ $failed_steps -eq 0 ] || exit 1

# ---- the page ----
open_page second-site.md
pg web1 pgbench -nT 600 -R 50 postgres > /dev/null 2>&1 &
type_until "follow 'LINE'"
check "the service makes the first copy" wait_for 180 prints 'complete up to' on b1 cairn mirror status
check "it runs as cairn" test "$(on b1 stat -c %U "/proc/$(on b1 systemctl show -P MainPID cairn-mirror)")" = cairn
before=$(transactions web1)
type_until /var/tmp/drill
check "PostgreSQL starts from the drill's copy" on b1 rm /var/tmp/drill/postmaster.pid && check "it starts" start_at b1 /var/tmp/drill
check "it is consistent" is_consistent b1
check "it has what was committed before the round" test "$(transactions b1)" -ge "$before"
pg b1 pg_ctl -D /var/tmp/drill -m immediate stop > /dev/null

snapshots=$(on b1 cairn ls cairn:/.snap)
on a1 install -m 600 /dev/null /root/stolen
for key in a1:key web1:key b1:mirror/source/key; do
    on "${key%:*}" cat "/etc/cairn/${key#*:}" > "$(seen a1 /root/stolen)"
    check "a key of the first site is refused" fails 'another cluster' on a1 env CAIRN_KEY_FILE=/root/stolen cairn ls cairn:/ --cluster "$(address b1):7001"
done
check "the service's key removes no snapshot" fails 'cannot remove' on b1 cairn snapshot rm cairn:/ "$snapshot" --yes --cluster /etc/cairn/mirror/receiver
check "its key at the source changes no file" fails 'read-only' on b1 cairn rm cairn:/old/large --cluster /etc/cairn/mirror/source
check "the standby's admin changes none" fails 'read-only' on b1 cairn rm cairn:/old/large
check "the snapshots are there" test "$(on b1 cairn ls cairn:/.snap)" = "$snapshots"

on web1 dd if=/etc/passwd of=/mnt/cairn/old/late conv=fsync status=none
pull_plug a1
pull_plug a2
on web1 sh -c 'kill -9 $(grep -l "^Uid:.$(id -u postgres)\b" /proc/[0-9]*/status | cut -d/ -f3)'
type_until "sudo mount /projects"
check "PostgreSQL starts at the second site" start_at web1 /mnt/cairn/db
check "it is consistent" is_consistent web1
check "it takes new transactions" pg web1 pgbench -nt 50 postgres
check "the quota has come along" prints ' 1(\.0)? GiB .*/old' on b1 cairn quota ls
check "so have all settings" diff "$work/first" <(settings b1)
check "the squashed client cannot remove root's file" fails 'ermission denied' on b1 sh -c \
    'CAIRN_KEY=$(cairn client add lab --print-key) && export CAIRN_KEY && cairn rm cairn:/old/large'
check "the gateway moves" eval 'on g1 sh -c "systemctl stop cairn-gateway; cairn umount --force /mnt/cairn && rm /etc/cairn/key" && serve_nfs b1'
check "each old handle is stale, and each name works" wait_for 90 nfs "
for n, handle in enumerate(pickle.load(open(kept, 'rb'))):
    c.on(c.find(f'shared/{n}'))
    try:
        c.commit((handle, None))
        exit(f'handle {n} works')
    except nfs41.Status as status:
        assert status.args[0] == 70, status"
on g1 sh -c 'systemctl disable --now --quiet cairn-gateway; cairn gateway report 10.0.0.100 removed; cairn umount /mnt/cairn' > /dev/null

check "the first site is back" eval 'boot a1 && boot a2'
check "it learns of the failover" wait_for 120 prints MIRROR_READ_ONLY on a1 cairn health
check "the session of the old mount has ended" eval '! on a1 cairn client ls | grep /mnt/cairn'
before=$(received a1)
type_until "run --once"
check "the late file is in a snapshot" on a1 sh -c 'cairn cat "cairn:/.snap/$(cairn ls cairn:/.snap | grep before-follow)/old/late" | grep ^root'
check "the failback has not fetched the large file" test $(($(received a1) - before)) -lt $((100 << 20))

check "a switchover names the client that can write" fails web1 on b1 cairn mirror switchover
pg web1 pgbench -nt 50 postgres > /dev/null
before=$(transactions web1)
pg web1 pg_ctl -D /mnt/cairn/db -m immediate stop > /dev/null
type_until
check "PostgreSQL starts at the first site" start_at web1 /mnt/cairn/db
check "it is consistent" is_consistent web1
check "the switchover has lost nothing" test "$(transactions web1)" = "$before"
check "the settings are those of the start" diff "$work/first" <(settings a1)
on a1 cairn gateway forget g1 > /dev/null # it has not moved back
check "the second site follows again" on b1 sh -c 'cairn mirror run --once && cairn mirror verify'
for host in a1 b1; do check "$host is well" gets_well $host; done
