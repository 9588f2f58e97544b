#!/bin/bash
# P5, P7, S14, S24, S25: five machines become a cluster by the commands that `cairn cluster init` prints. It goes on without the
# first of them, and takes it back when only its data is left.
#
# A machine is a network, a host name, and an /etc and a /var/lib of its own.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0044-join
. "$lib/hosts.sh"
unset CAIRN_ENCRYPT # as it is by itself
hosts="n1 n2 n3 n4 n5 web1"
declare -A pid
if ! unshare --net true 2> /dev/null; then
    echo "ok $test_name # skipped: no network can be made"
    exit 0
fi

address() { case $1 in n*) echo "10.44.0.${1#n}";; *) echo 10.44.0.9;; esac; }
at() { echo "nsenter --target ${pid[$1]} --net --mount --uts --"; }
on() { local host=$1; shift; $(at "$host") "$@"; }
daemons() { on "$1" cat /var/lib/cairn/metaserver.pid /var/lib/cairn/chunkserver.pid 2> /dev/null; }
# While a disk is slow, a killed daemon keeps its directories for some seconds.
has_ended() { ! grep -qs '^State:[[:space:]]*[^Z[:space:]]' "/proc/$1/status"; }
die() { # HOST...
    local host all=() one
    for host; do all+=($(daemons "$host")); done
    kill -9 "${all[@]}"
    for one in "${all[@]}"; do wait_for 60 has_ended "$one"; done
}
join_finish() {
    local code=$?
    for host in "${!pid[@]}"; do
        on "$host" umount -l /var/lib/mnt 2> /dev/null
        kill -9 $(daemons "$host") "${pid[$host]}" 2> /dev/null
    done
    wait 2> /dev/null
    hosts_disconnect
    if grep -anE "$broken" "$work"/n*/lib/cairn/*.log > "$work/found" 2> /dev/null; then
        head -20 "$work/found" | sed 's/^/# /'
        not_ok "no daemon met a broken invariant"
    fi
    [ $failed_steps -eq 0 ] && [ $code -eq 0 ] && { rm -rf "$work"; exit 0; }
    for host in $hosts; do echo "# --- $host"; tail -n 4 "$work/$host.out" "$work/$host"/lib/cairn/*.log 2> /dev/null | sed 's/^/# /'; done
    echo "# kept: $work"
    exit 1
}
trap join_finish EXIT

machine() {
    local host=$1
    mkdir -p "$work/$host/lib/mnt" "$work/$host/etc"
    cp -a /etc/. "$work/$host/etc"
    # As the packages do it. Without the right to run what was built here, root runs it.
    if setpriv --reuid 65534 --regid 65534 --clear-groups test -x "$build/chunkserver/cairn-chunkserver" && ! grep -q '^cairn:' /etc/passwd; then
        echo 'cairn:x:64044:64044::/var/lib/cairn:/usr/sbin/nologin' >> "$work/$host/etc/passwd"
    fi
    nsenter --net="/run/netns/$(net "$host")" unshare --mount --uts bash -c "
        mount --bind '$work/$host/etc' /etc && mount --bind '$work/$host/lib' /var/lib &&
        if [ -d /run/systemd ]; then mount -t tmpfs none /run/systemd; fi && hostname $host && touch /etc/made && exec sleep infinity" &
    pid[$host]=$!
    wait_for 10 test -e "$work/$host/etc/made"
}
hosts_connect
for host in $hosts; do machine "$host"; done

# run HOST WORDS...: a command of Cairn there; what it says is in $work/HOST.out, and on our output for `check`.
run() {
    local host=$1 code; shift
    timeout 120 $(at "$host") "$cairn" "$@" > "$work/$host.out" 2>&1
    code=$?
    cat "$work/$host.out"
    return $code
}
line_of() { sed -n "s/^  sudo cairn join '\([^']*\)'.*/\1/p" "$1"; }
status_of() { on n2 "$cairn" status -o json | python3 -c "
import json, sys
s = json.load(sys.stdin)
print($1)"; }
holds() { [ "$(status_of "$1")" = True ]; }

umask 077 # the daemons can read what such an admin makes
echo 'PRUNEPATHS="/tmp"' | on n4 tee /etc/updatedb.conf > /dev/null
check "the first server" run n1 cluster init --replicas 2 --shards 256 # t0050 has the default
line=$(line_of "$work/n1.out")
check "the same command again does no harm" run n1 cluster init
check "somebody begins another cluster" run n5 cluster init
other=$(line_of "$work/n5.out")

refuse "an address that is not here is no member" 2 "address 10.44.0.1: " $(at n4) "$cairn" join "$line" --address 10.44.0.1
on n4 mkdir -m 755 /var/lib/full /var/lib/disk /var/lib/other
on n4 mount -t tmpfs -o size=64k none /var/lib/full
for place in disk other; do on n4 mount -t tmpfs -o mode=755,size=2g none /var/lib/$place; done
refuse "a full disk" 1 "No space left" $(at n4) "$cairn" join "$line" --disk /var/lib/full

run n2 join "$line" > /dev/null & first=$!
run n3 join "$line" > /dev/null & second=$!
run n4 join "$line" --disk /var/lib/disk > /dev/null & third=$!
check "n2 joins" wait $first
check "n3 joins at the same time" wait $second
check "n4 joins at the same time, with another disk" wait $third
check "updatedb skips that disk" on n4 grep -x 'PRUNEPATHS="/var/lib/disk/cairn /tmp"' /etc/updatedb.conf
refuse "its disks are not changed by this command" 7 "has other disks" $(at n4) "$cairn" join "$line" --disk /var/lib/other
votes() { on n4 "$cairn" meta ls -o json | grep -c '"voter": true'; }
check "three of them keep the metadata, and vote" test "$(votes)" = 3

# n5 gets answers, but nobody can call it. `sudo` and `timeout` would show the line in their own words.
on n5 nft -f - << 'RULES'
table inet wall {
    chain in {
        type filter hook input priority 0
        tcp dport 7101 drop
    }
}
RULES
echo "${line#*joiner-}" > "$work/secret"
rm "$work/n5.out" # it speaks of a key, too
$(at n5) "$cairn" join "$line" > "$work/n5.out" 2>&1 & last=$!
is_hidden() { kill -0 $last && ! grep -aqFf "$work/secret" /proc/[0-9]*/cmdline; }
wait_for 30 grep -q 'key' "$work/n5.out"
check "S14: the list of processes does not show the line" is_hidden
wait $last
check "S25: a port that is closed is named" grep -q '^cairn: 10.44.0.[1-4] cannot reach 10.44.0.5:7101' "$work/n5.out"
check "S24: a cluster without files is given up" grep -q 'set aside' "$work/n5.out"
on n5 nft delete table inet wall
check "n5 joins" run n5 join "$line"
check "five servers" holds 'len(s["servers"]) == 5'

keepers=$(for host in n2 n3 n4; do [ ! -e "$work/$host/etc/cairn/metaserver.conf" ] || echo $host; done)
# shellcheck disable=SC2086 # two names
refuse "two machines with metaservers are not safe to power off together" 6 'NOT safe to power off: m[23] runs there' \
    $(at n1) "$cairn" server drain $keepers --yes --wait
read -r -d '' stays goes <<< "$keepers"
check "$stays is filled again" run n1 server activate "$stays"
check "one of them is safe to power off" run n1 server drain "$goes" --yes --wait
refuse "and no other metaserver is removed meanwhile" 7 'would depend on m[23], which is on a drained server' $(at n1) "$cairn" meta remove m1 --yes
check "$goes is filled again" run n1 server activate "$goes"

check "a client gets a line of its own" run n4 client add web1
line_of "$work/n4.out" > "$work/client"
refuse "which makes no server" 2 "for a client, so you must specify a mount point" $(at web1) "$cairn" join "$(cat "$work/client")"
check "it joins, and has the files" run web1 join "$(cat "$work/client")" /var/lib/mnt
check "all its users can read the list of metaservers" on web1 setpriv --reuid 65534 cat /etc/cairn/metaservers
check "another client" run n4 client add web2 --read-only
refuse "whose key does not come into use under a mount" 7 "key of another client" $(at web1) "$cairn" join "$(line_of "$work/n4.out")" /var/lib/mnt
check "with its own key" on web1 grep -q '^cairn1-client-' /etc/cairn/key
check "the same command again does no harm" run web1 join - /var/lib/mnt < "$work/client"
on web1 sed -i '2,$d' /etc/cairn/metaservers
keeps_list() { on web1 "$cairn" status && [ "$(on web1 grep -c 7001 /etc/cairn/metaservers)" = 3 ]; }
check "an old list of metaservers is brought up to date" wait_for 20 keeps_list
refuse "it makes no line for others" 4 "has a client key" $(at web1) "$cairn" token
on web1 bash -c 'head -c 20000000 /dev/urandom | tee /var/lib/mnt/file | sha256sum > /var/lib/sum; sync /var/lib/mnt/file'
same() { on web1 bash -c 'echo 3 > /proc/sys/vm/drop_caches; sha256sum < /var/lib/mnt/file | cmp - /var/lib/sum'; }
check "what was written is read" same
refuse "S24: a server of a cluster with files stays there" 7 'belongs to cluster' $(at n1) "$cairn" join "$other"

knows_all() { [ "$(on n1 grep -c 7001 /etc/cairn/metaservers)" = 3 ]; }
check "the first server learns where the others are" wait_for 20 knows_all
die n1
check "the first server dies: reading goes on" same
check "its tools find the others" on n1 "$cairn" status
check "and writing" on web1 timeout 60 bash -c 'echo more > /var/lib/mnt/more && sync /var/lib/mnt/more'
printf '[node]\nid = 1\n' > "$work/n5/etc/cairn/metaserver.conf" # as a restore leaves it: the number is another machine's now
check "a server with the dead one's number in its configuration joins" run n5 join "$line"
check "and removes no metaserver" test "$(votes)" = 3
rm "$work/n5/etc/cairn/metaserver.conf"
on n1 rm -r /etc/cairn
check "a new line from another server" run n3 token
line_of "$work/n3.out" > "$work/line"
check "the first server has lost its files in /etc: it joins" run n1 join - < "$work/line"
check "and goes on with its data" grep -q 'keeps its existing data' "$work/n1.out"
check "five servers and all copies" wait_for 60 holds 'len(s["servers"]) == 5 and s["replicas"]["under"] == 0'
die n1 n2 n3 n4 n5
back=()
for host in n2 n3 n4; do run $host join "$line" > /dev/null & back+=($!); done
for i in 0 1 2; do check "all have died: n$((i + 2)) comes back by the first line, without n1" wait "${back[i]}"; done
for host in n1 n5; do check "and $host" run $host join "$line"; done
refuse "S14: a line that has ended says so" 7 'the join line expired' $(at n1) "$cairn" join \
    "10.44.0.2:7001/cairn1-joiner-$(printf '%032d-%032d' 0 0)-00000000000180008001000000000000-$(printf '%064d' 0)"
refuse "a part of a line" 2 'invalid or incomplete' $(at n1) "$cairn" join "${line%?}"

# S15, S16: another key, while a client and a server work in their mounts. n5 does not answer, and the leader dies in the middle.
on n4 "$cairn" mount /etc/cairn /var/lib/mnt
load() { on "$1" mkdir "/var/lib/mnt/$1" && on "$1" python3 "$lib/longest_call.py" "/var/lib/mnt/$1" "$work/stop" "$work/calls-$1" > "$work/longest-$1" 2>&1; }
load web1 & of_client=$!
load n4 & of_server=$!
both_work() { [ "$(cat "$work/calls-web1")" -ge "$1" ] && [ "$(cat "$work/calls-n4")" -ge "$1" ]; }
check "two mounts are at work" wait_for 30 both_work 100
on n2 cat /etc/cairn/key > "$work/old"
on web1 cat /etc/cairn/key > "$work/old-client"
kill -STOP $(daemons n5)
refuse "one server does not take the new key: both open" 5 '^cairn: n5 .*did not accept the new key' $(at n2) "$cairn" key change --yes
refuse "which is no state to stay in" 1 'KEY_CHANGES' $(at n2) "$cairn" health
refuse "and nobody joins meanwhile" 1 'change of the cluster key is in progress' $(at n5) bash -c 'mv /etc/cairn/key /etc/cairn/kept; "$@"; code=$?; mv /etc/cairn/kept /etc/cairn/key; exit $code' - "$cairn" join - < "$work/line"
die n5
leader=n$(status_of 'next(m["address"] for m in s["metaservers"] if m["id"] == s["meta"]["leader"]).split(":")[0].split(".")[3]')
kill -9 "$(on "$leader" cat /var/lib/cairn/metaserver.pid)"
# For a lease the new leader believes that n5 is up, and the command wants its word.
check "the leader dies, and the same command goes on" wait_for 30 run n2 key change --yes
check "which the logs tell" grep -q 'key.given peer=10.44.0.2:.* answer=taken' "$work/n3/lib/cairn/chunkserver.log"
check "the client has its new key alone" wait_for 20 on web1 bash -c '! grep -qFf "$0" /etc/cairn/key' "$work/old-client"
check "a new line" run n3 token
line_of "$work/n3.out" > "$work/line"
check "the old leader is back" run "$leader" join - < "$work/line"
has_one() { [ "$(on "$leader" cat /etc/cairn/key | wc -l)" = 1 ]; }
check "and hears that the old key has ended" wait_for 20 has_one
for host in n1 n2 n3 n4; do
    [ -z "$(on $host cat /var/lib/cairn/metaserver.pid 2> /dev/null)" ] ||
        refuse "the old key does not open $host" 4 'was changed' env CAIRN_KEY_FILE="$work/old" $(at n2) "$cairn" meta ls --cluster "$(address $host):7001"
done
refuse "who was away is told" 5 'was changed, .*to rejoin, on a server: sudo cairn token' $(at n5) "$cairn" status
check "and joins again" run n5 join - < "$work/line"
check "with its data" grep -q 'keeps its existing data' "$work/n5.out"
check "another key, while all are connected" run n4 key change --yes
calls=$(cat "$work/calls-web1")
check "the mounts still work" wait_for 30 both_work $((calls + 100))
touch "$work/stop"
check "no call of the client has failed" wait $of_client
check "nor of the server" wait $of_server
sed 's/^/# /' "$work"/longest-*
check "five servers and all copies again" wait_for 60 holds 'len(s["servers"]) == 5 and s["replicas"]["under"] == 0'
on n4 umount /var/lib/mnt
on web1 umount /var/lib/mnt
check "the client mounts with the new key" on web1 "$cairn" mount /etc/cairn /var/lib/mnt
check "and has its file" same
on web1 umount /var/lib/mnt
refuse "its old line ended with the old key" 4 'was changed' $(at web1) bash -c 'rm /etc/cairn/key; exec "$@"' - "$cairn" join - /var/lib/mnt < "$work/client"
check "it gets a new one" run n4 client add web1
line_of "$work/n4.out" > "$work/client"
check "the client is taken away" run n2 client rm web1 --yes
# Each metaserver answers for itself, and hears of it a moment later.
is_told() { $(at web1) bash -c 'rm -f /etc/cairn/key; exec "$@"' - "$cairn" join - /var/lib/mnt < "$work/client" 2>&1 | grep -q 'was removed from the cluster'; }
check "its line opens nothing any more" wait_for 10 is_told
