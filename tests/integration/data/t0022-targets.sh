#!/bin/bash
# Several targets in one chunkserver: the copies of a chunk are in distinct servers; a disk that fails ends its target
# alone, and its copies are rebuilt (P5); a disk that is not mounted is not initialized again (D16, D17); disks come and go by
# SIGHUP. The failing disk is a loop ext4 that is shut down (EXT4_IOC_SHUTDOWN).
. "$(dirname "$0")/../../lib/integration.sh"
begin t0022-targets
disk=$work/disk directory=$work/mounted
server=0
trap 'code=$?; [ $server -gt 0 ] && kill $server 2> /dev/null && wait $server 2> /dev/null; umount -l "$directory" 2> /dev/null; (exit $code); finish' EXIT
program=$build/chunkserver/cairn-chunkserver
conf=$D/c2/chunkserver.conf

start_c2() { "$program" --config "$conf" >> "$D/c2/log" 2>&1 & server=$!; }
# stop_c2 CODE: it ends with this exit status.
stop_c2() { kill -TERM $server; wait $server; local code=$?; server=0; [ $code -eq "$1" ] || { echo "exit $code, not $1"; return 1; }; }
# targets_are NAME=STATE[:SLOTS]...: as the leader says; SLOTS is `none` or `some`.
targets_are() {
    timeout 20 "$cairn" disk ls --cluster "$D" -o json | python3 -c '
import json, sys
rows = {t["id"]: t for t in json.load(sys.stdin)}
for want in sys.argv[1:]:
    name, _, state = want.partition("=")
    state, _, slots = state.partition(":")
    t = rows[name]
    heard = t["heard_ms"] is not None and t["heard_ms"] < 2000
    if (t["state"] == "up" and heard) != (state == "up"): sys.exit(f"{name}: {t}")
    if slots and (t["slots"] > 0) != (slots == "some"): sys.exit(f"{name}: {t}")
' "$@"; }
# Every chunk of the files has its copies in two different servers, as the files on the disks show. DIRECTORY...
distinct_hosts() {
    find "$@" -type f -not -path '*/trash/*' -size +0 2> /dev/null | python3 -c '
import collections, re, sys
hosts = collections.defaultdict(list)
for line in sys.stdin:
    m = re.search(r"/cluster/(c\d+)/data\d+/\w-\w+/(\S+)$", line)
    if m: hosts[m.group(2)].append(m.group(1))
print(len(hosts), "chunks")
bad = {c: h for c, h in hosts.items() if len(h) != len(set(h)) or len(h) < 2}
if len(hosts) < 100 or bad: sys.exit(f"of {len(hosts)} chunks, not on two servers: {bad}")
'; }
shut_down() { python3 - "$1" <<'P'
import fcntl, os, struct, sys
fd = os.open(sys.argv[1], os.O_RDONLY)
fcntl.ioctl(fd, 0x8004587d, struct.pack('I', 2)) # EXT4_IOC_SHUTDOWN, nothing is flushed
P
}
contents_equal() { for i in $(seq 120); do cmp "$work/src/$i" "$M/d/$i" || return 1; done; }
said() { tail -n "+$seen" "$D/c2/log" | grep -aqE "$1"; }
mark_log() { seen=$(($(wc -l < "$D/c2/log") + 1)); }

cluster_up --chunk 3 --targets 2
check "six targets of three servers" wait_for 30 targets_are c1.1=up:some c1.2=up:some c2.1=up:some c2.2=up:some c3.1=up:some c3.2=up:some

check "they count as three in the status" bash -c "'$cairn' status --cluster '$D' | grep -F '3/3 servers up   6/6 disks up'"

# The second disk of c2 becomes a file system of its own; from here on c2 is a child of this script.
"$cairn" dev kill --dir "$D" c2 > /dev/null
truncate -s 300M "$disk"; mkdir -p "$directory"
mkfs.ext4 -q -m 0 "$disk" && mount -o loop "$disk" "$directory" || { echo "ok $test_name # skipped: no loop devices"; exit 0; }
mkdir "$directory/data2" && cp -a "$D/c2/data2/." "$directory/data2/" && rm -r "$D/c2/data2" && ln -s "$directory/data2" "$D/c2/data2"
mark_log; start_c2
both_serve() { targets_are c2.1=up:some c2.2=up && all_copies; }
check "c2 serves both" wait_for 90 both_serve
mkdir "$work/src" "$M/d"
for i in $(seq 120); do head -c $((4096 + i * 700)) /dev/urandom > "$work/src/$i"; done
cp "$work/src"/* "$M/d/"; sync "$M/d"
# Where a server was slow, another one has taken its place, and the old copy goes a little later.
check "the copies of each chunk are in two servers" wait_for 90 distinct_hosts "$D"/c*/data1 "$D"/c[13]/data2 "$D/c2/data2/"

mark_log; shut_down "$directory"
echo more > "$M/more"; for i in $(seq 40); do echo $i > "$M/d/more.$i"; done; sync "$M/d" # so that c2.2 meets its disk
failed_alone() { said 'target.down name=c2.2 .*still_serving=1'; }
check "the failed disk ends its target" wait_for 60 failed_alone
one_is_left() { targets_are c2.1=up:some c2.2=down:none && all_copies; }
check "its copies are made anew elsewhere" wait_for 90 one_is_left
check "the process lives" kill -0 $server
check "server ls has one disk of two" bash -c "'$cairn' server ls --cluster '$D' | grep -E '^c2 .* 1/2 '"
drop_pages "$M/d"; check "contents are equal" contents_equal
check "and again in two servers" wait_for 90 distinct_hosts "$D"/c*/data1 "$D"/c[13]/data2
check "writing goes on" bash -c "cp -r '$work/src' '$M/again' && sync '$M/again'"
check "at its end it tells of the failed disk" stop_c2 3

# Not mounted: the directory is there, and empty.
umount "$directory" || umount -l "$directory"
mkdir -p "$directory/data2"
mark_log; start_c2
not_mounted() { said 'target.down name=c2.2 .*is its disk mounted' && targets_are c2.1=up c2.2=down; }
check "a disk that is not mounted is told, the other serves" wait_for 60 not_mounted
check "nothing was made in its directory" bash -c "! ls -A '$directory/data2' | grep ."
rmdir "$directory/data2"
mount -o loop "$disk" "$directory"
kill -HUP $server
both_up() { targets_are c2.1=up c2.2=up; }
check "mounted, it is served again" wait_for 60 both_up
check "in sync" wait_for 90 all_copies

refuse "one directory twice" 2 'same directory' "$program" --config "$conf" --target "3=$D/c2/../c2/data1"
refuse "a directory in another" 2 'are nested' "$program" --config "$conf" --target "3=$D/c2/data1/inner"
refuse "a directory around others" 2 'are nested' "$program" --config "$conf" --target "3=$D/c2"
cp "$conf" "$work/other.conf"; sed -i 's/^listen = .*/listen = 127.0.0.1:0/' "$work/other.conf"
refuse "a directory that another process serves" 1 'another process is using' "$program" --config "$work/other.conf"

# A third disk: a line, --init, SIGHUP; and out again. Its number is one whose port is not c3's.
sed -i "s|^2 = .*|&\n50 = $D/c2/data50|" "$conf"
mkdir "$D/c2/data50"; mark_log
kill -HUP $server
not_made() { said 'target.down name=c2.50 .*--init 50'; }
check "a new directory is not made by itself" wait_for 30 not_made
check "it is made by --init" "$program" --config "$conf" --init 50
refuse "but once" 1 'is not empty' "$program" --config "$conf" --init 50
"$cairn" server drain c2 --cluster "$D" --wait --yes --bwlimit 16K > "$work/drain.out" 2>&1 < /dev/null & drain=$!
check "a drain of c2 begins before" wait_for 20 grep -q "draining c2" "$work/drain.out"
kill -HUP $server
three_up() { targets_are c2.1=up c2.2=up c2.50=up; }
check "and served after SIGHUP" wait_for 60 three_up
again() { "$cairn" server drain c2 --cluster "$D" | tee /dev/stderr | grep -F '1 disk of c2 is not part of this job'; }
check "the drain is still found by the server's name" again
job=$(grep -o 'job d-[0-9]*' "$work/drain.out" | cut -c5-)
check "the drain goes on without a limit" "$cairn" job set "$job" --cluster "$D" --bwlimit 0
wait $drain; code=$?
check "c2 is not called safe: it has a disk that was not drained" bash -c "cat '$work/drain.out'; [ $code = 6 ] && grep 'c2 is NOT safe to power off: 1 disk' '$work/drain.out' && ! grep 'SAFE TO' '$work/drain.out'"
check "c2 takes copies again" "$cairn" server activate c2 --cluster "$D"
sed -i '/^50 = /d' "$conf"
kill -HUP $server
two_up() { targets_are c2.1=up c2.2=up c2.50=down; }
check "without its line it is stopped" wait_for 60 two_up
check "c2 ends in order" stop_c2 0
check "c2 comes back" "$cairn" dev start --dir "$D" c2
check "all in sync" wait_for 90 all_copies
refuse "a dead disk is no dead server" 7 "c2 is up" "$cairn" server forget c2 --data-loss --yes --cluster "$D"
check "it can be given up alone" "$cairn" disk forget c2.50 --data-loss --yes --cluster "$D"
both_left() { "$cairn" server ls --cluster "$D" | grep -E '^c2 .* active .* 2/2 '; }
check "and is gone" wait_for 60 both_left
drop_pages "$M/d"; check "contents are equal in the end" contents_equal
cluster_down
umount "$directory"
