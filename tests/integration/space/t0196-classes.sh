#!/bin/bash
# Classes of disks. Three servers have a small fast disk each, and two large ones on which each call takes 20 ms.
# FSX= names a program fsx, which then works beside the others. The release build: slow_disk.so is preloaded.
CAIRN_BUILD=${CAIRN_BUILD:-${CAIRN_RELEASE:-}}
[ -n "$CAIRN_BUILD" ] || unset CAIRN_BUILD
. "$(dirname "$0")/../../lib/small_machines.sh"
begin_machines t0196-classes
cp "$build/tests/lib/slow_disk.so" /run/bin && head -c 4096 /dev/zero > /run/control && chmod 666 /run/control
delay_ms() { python3 -c 'import struct, sys; open("/run/control", "r+b").write(struct.pack("I", int(sys.argv[1])))' "$1"; }
enter() { # HOST WORDS...
    local host=$1
    mkdir -p "$work/$host"/{etc,lib} "$D/$host" && chown cairn "$work/$host/lib" && ip address add "$(address "$host")/32" dev lo &&
        ln -s "$work/$host/lib/chunkserver.log" "$D/$host/log" && new_disk "/mnt/slow/$host-1" && new_disk "/mnt/slow/$host-2" &&
        on "$host" env LD_PRELOAD=/run/bin/slow_disk.so SLOW_DISK_DIR=/mnt/slow SLOW_DISK_CONTROL=/run/control \
            cairn "${@:2}" --address "$(address "$host")" --disk "/mnt/slow/$host-1" --disk "/mnt/slow/$host-2"
}
add_fast() { new_disk "/mnt/fast/$1" && mount -o remount,size=200m "/mnt/fast/$1" && on "$1" cairn disk add "/mnt/fast/$1" --class ssd; }
line=$(enter n1 cluster init --replicas 2 --shards 64 2>&1 | line_of)
check "three servers" eval 'enter n2 join "$line" && enter n3 join "$line" && wait_for 60 on n1 cairn health'
export CAIRN_CLUSTER=$work/n1/lib
"$cairn" mount "$CAIRN_CLUSTER" "$M" > /dev/null 2>&1 || { not_ok "a mount"; exit 1; }
check "without classes, nothing tells of them" eval '! { on n1 cairn status && on n1 cairn disk ls; } | grep -iE "class|default"'
has_shares() { on n1 cairn disk ls -o json | python3 -c 'import json, sys; sys.exit(any(t["slots"] < 20 or t["slots_moving"] for t in json.load(sys.stdin)))'; }
check "each disk has its share" wait_for 90 has_shares # a later move would leave strays
mkdir "$M/fast" "$M/slow"
refuse "an unknown class" 2 "default, ssd, hdd or nvme" "$cairn" storage set "$M/fast" --disks tape
check "one fast disk" add_fast n1
refuse "is too few" 7 "disks of class ssd on as many servers" "$cairn" storage set "$M/fast" --disks ssd
check "two more" eval 'add_fast n2 && add_fast n3'
refuse "a disk keeps its class" 6 "keeps the class ssd" on n3 cairn disk add /mnt/fast/n3 --class hdd
check "a directory gets the class" says 'disks default -> ssd' storage set cairn:/fast --disks ssd

chunks_on() { find "/mnt/$1" -path '*/cairn/[0-9]*-*/*' -type f | wc -l; }
has_none() { [ "$(chunks_on "$1")" = 0 ]; }
mib() { df -BM --output="$1" "$2" | tail -1 | tr -dc 0-9; }
head -c 1M /dev/urandom > "$work/data"
for n in $(seq 40); do cp "$work/data" "$M/fast/$n"; done
sync "$M"/fast/*
check "it has no chunk elsewhere" eval '[ "$(chunks_on fast)" = 80 ] && has_none slow'
check "df shows each class" eval '[ "$(mib size "$M/fast")" -lt 300 ] && [ "$(mib size "$M/slow")" -gt 1500 ]'
check "storage get shows it" says '2 on ssd' storage get cairn:/fast/1
check "so do the settings" says 'storage set --replicas 2 --disks ssd .*/fast' config script

# Times are printed. The proof is that all reads end while the slow disks stand still.
read_ms() { drop_pages "$1" && python3 "$here/class_work.py" read "$1"; }
cp "$M"/fast/{1..20} "$M/slow" && sync "$M"/slow/*
delay_ms 20
echo "# idle: fast $(read_ms "$M/fast"); slow $(read_ms "$M/slow")"
while [ ! -e "$work/calm" ]; do dd if=/dev/zero of="$M/stream" bs=1M count=200 conv=notrunc,fsync status=none; done & stream=$!
wait_for 30 test -s "$M/stream"
echo "# beside a stream: fast $(read_ms "$M/fast"); slow $(read_ms "$M/slow")"
drop_pages "$M/fast"
delay_ms 2000 && sleep 0.3
check "its reads do not wait for a stream on the slow class" python3 "$here/class_work.py" read "$M/fast" 1500
delay_ms 0 && touch "$work/calm"
check "the stream has not failed" wait $stream
rm "$M/stream" "$M"/slow/* && purge_trash
check "the slow disks are empty again" wait_for 60 has_none slow

delay_ms 2
python3 "$here/class_work.py" write "$M/fast" "$work/stop" > "$work/write.out" 2>&1 & writers=$!
[ -z "${FSX:-}" ] || { env -C "$M/fast" "$FSX" -P "$work" fsx > "$work/fsx.out" 2>&1 & fsx=$!; }
wait_for 30 test -s "$M/fast/db"
move() { timeout 120 "$cairn" storage set "$M/fast" --disks "$1" -r --wait && purge_trash && wait_for 60 has_none "$2"; }
check "D57: it moves to the other class, under writers that never pause" move default fast
check "and back" move ssd slow
touch "$work/stop"
check "no call has failed" wait $writers
[ -z "${FSX:-}" ] || check "nor one of fsx" eval 'kill $fsx && wait $fsx; grep "testcalls = " "$work/fsx.out" && ! grep -E "BAD|[Ee]rror" "$work/fsx.out"'
{ cat "$work/write.out"; grep -s testcalls "$work/fsx.out"; } | sed 's/^/# /'
delay_ms 0
is_whole() { drop_pages "$1" && for n in $(seq 40); do cmp "$work/data" "$1/$n" || return; done; }
check "the files are whole" is_whole "$M/fast"

"$cairn" snapshot create "$M/fast" kept > /dev/null
check "a copy into another class lies there" eval 'cp "$M/fast/1" "$M/slow/copy" && sync "$M/slow/copy" && ! says ssd storage get cairn:/slow/copy && ! has_none slow'
check "a move tells of the snapshot" eval '"$cairn" storage set "$M/fast/2" --disks default --wait 2>&1 | grep "keeps the old disks"'
check "cairn cp over a file keeps its class" eval '"$cairn" cp "$work/data" cairn:/fast/2 && ! says ssd storage get cairn:/fast/2'
check "the snapshot is whole" is_whole "$M/fast/.snap/kept"
"$cairn" snapshot rm "$M/fast" kept --yes > /dev/null

write() { mkdir -p "$1" && for n in $(seq "$2"); do dd if=/dev/zero of="$1/$n" bs=1M count=4 conv=fsync status=none || return; done; }
check "trash on the slow class" eval 'write "$M/slow/old" 35 && rm -r "$M/slow/old"'
check "a full class says so" eval '! write "$M/fast/full" 100 2> "$work/full.err" && grep "No space left" "$work/full.err"'
check "health names it" wait_for 30 says 'NEARLY_FULL.*add a disk of class ssd' health
check "the other class has kept its trash" test "$(on n1 cairn trash ls --names cairn:/slow/old | grep -c MiB)" -ge 35
for disk in /mnt/slow/*; do mount -o remount,size=100m "$disk"; done # not earlier: one of them could be short by itself
while [ ! -e "$work/enough" ]; do write "$M/fast/more" 20 2> /dev/null; done & refused=$!
check "T20: and takes files, for which its trash yields" write "$M/slow/new" 35
touch "$work/enough" && wait $refused
rm -r "$M"/fast/{full,more} "$M/slow/new" && purge_trash

check "one fast disk is drained" wait_for 60 on n1 cairn disk drain n3.3 --wait --yes
refuse "the last necessary one is not" 7 "class ssd: .*2" on n1 cairn disk drain n2.3 --yes
new_disk /mnt/fast/other
check "its replacement has its class" eval 'on n2 timeout 120 cairn disk replace n2.3 /mnt/fast/other && says "^n2.4 .*ssd$" disk ls'
check "the files are whole still" is_whole "$M/fast"
mkdir -p "$work/n4"/{etc,lib} && chown cairn "$work/n4/lib" && ip address add "$(address n4)/32" dev lo && new_disk /mnt/fast/n4
check "a server joins with a class" eval 'on n4 cairn join "$line" --address "$(address n4)" --disk /mnt/fast/n4 --class nvme && says "^n4 .*nvme$" disk ls'
check "the metadata is sound" on n1 cairn fsck
