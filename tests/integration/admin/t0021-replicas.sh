#!/bin/bash
# Copies per directory and file: inherited, kept by the right number of servers, changed for existing
# files by a job while these are read and written (D12: no write is lost), whoever dies; also as an extended attribute.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0021-replicas
cluster_up --chunk 4
replicas() { timeout 300 "$cairn" replicas "$@"; }
# told PATH KEY: of `replicas get`
told() { replicas get "$1" -o json | python3 -c "import json,sys; print(json.load(sys.stdin)[0]['$2'])"; }
attribute() { python3 -c "import os,sys; print(os.getxattr(sys.argv[1], 'user.cairn.replicas').decode())" "$1"; }
set_attribute() { python3 -c "import os,sys; os.setxattr(sys.argv[1], 'user.cairn.replicas', sys.argv[2].encode())" "$1" "$2"; }
# newest KEY: of the last job, as `cairn job ls` says
newest() { timeout 30 "$cairn" job ls --cluster "$D" -o json | python3 -c "import json,sys; print(json.load(sys.stdin)[0]['$1'])"; }
job_is() { [ "$(newest state)" = "$1" ]; }
# all_have N: every file and directory of the tree
all_have() {
    find "$M/tree" -print0 | xargs -0 -n 60 "$cairn" replicas get -o json | N=$1 python3 -c "
import json, os, sys
rows = [r for line in sys.stdin if line.strip() for r in json.loads(line)]
wrong = [r['path'] for r in rows if r['replicas'] != int(os.environ['N'])]
sys.exit(len(rows) < 20 or wrong and str(wrong[:5]) or 0)"
}
is() { local got; got=$("${@:2}"); [ "$got" = "$1" ] || { echo "$*: $got"; return 1; }; }

mkdir "$M/three" "$M/one"
check "a directory with 3 replicas" replicas set 3 "$M/three"
check "df counts the room there for 3" test "$(df --output=avail "$M/three" | tail -1)" -lt "$(df --output=avail "$M" | tail -1)"
check "a directory with 1, by its attribute" set_attribute "$M/one" 1
refuse "more replicas than servers" 7 "5 replicas need as many chunkservers" "$cairn" replicas set 5 "$M/one"
refuse "no such number" 2 "not a valid number of replicas" "$cairn" replicas set 6 "$M/one"
mkdir "$work/three"
for i in $(seq 12); do head -c $((i * 30000)) /dev/urandom > "$work/three/$i"; done
head -c 70M /dev/urandom > "$work/three/two-chunks"
check "files in it" cp -r "$work/three/." "$M/three/"
cp "$work/three/12" "$M/one/file"
cp "$work/three/12" "$M/file"
sync "$M/three"
printf x > "$M/one/"$'caf\xe9'
check "a name that is no UTF-8 is in the list, too" is '/one/caf\xe9' told "$M/one/"$'caf\xe9' path
check "are kept three times" is 3 told "$M/three/two-chunks" replicas_now
check "by three servers at least" bash -c "[ \$('$cairn' replicas get '$M/three/1' -o json | grep -o '\"c[1-4]\"' | wc -l) = 3 ]"
check "the other directory's once" is 1 told "$M/one/file" replicas_now
check "all others twice" is 2 told "$M/file" replicas_now
check "where it comes from" is /three told "$M/three/1" from
check "and of the rest" is / told "$M/file" from
check "as an attribute" is 3 attribute "$M/three/1"
check "also of directories" is 1 attribute "$M/one"
check "which is not listed" is "[]" python3 -c "import os; print(os.listxattr('$M/three'))"

"$cairn" dev kill --dir "$D" c1 c2 > /dev/null
drop_pages "$M/three"
check "with two servers dead three copies are read" diff -r "$work/three" "$M/three"
check "the servers come back" "$cairn" dev start --dir "$D" c1 c2
check "in sync again" wait_for 90 all_copies

# ---- existing files ----
mkdir "$work/tree"
cp -r /usr/include/linux/netfilter "$work/tree/" 2> /dev/null || cp -r /usr/include/x86_64-linux-gnu/bits "$work/tree/"
cp "$work/three/two-chunks" "$work/tree/"
truncate -s 200M "$work/tree/sparse"; printf middle | dd of="$work/tree/sparse" bs=1 seek=100000000 conv=notrunc status=none
cp -r --sparse=always "$work/tree" "$M/tree"
mkdir "$M/tree/written"
cat > "$work/writer.py" << 'EOF'
# Appends numbered lines, some overwritten in place, each fsynced and closed; stops when told.
import os, sys, time
path, stop = sys.argv[1:]
n = 0
while not os.path.exists(stop):
    with open(path, "r+b" if n else "w+b") as f:
        f.seek(0, 2)
        f.write(b"%08d\n" % n)
        f.seek(0)
        f.write(b"%08d\n" % n)
        f.flush()
        os.fsync(f.fileno())
    n += 1
    time.sleep(0.4)
with open(path, "rb") as f:
    lines = f.read().split()
want = [b"%08d" % (n - 1)] + [b"%08d" % i for i in range(1, n)]
assert n > 3 and lines == want, (n, lines[:5], lines[-5:], len(lines))
EOF
cat > "$work/reader.py" << 'EOF'
# Reads one file through one open for as long as the test goes on; it never differs, never fails.
import os, sys, time
path, copy, stop = sys.argv[1:]
want = open(copy, "rb").read()
f = open(path, "rb", buffering=0)
rounds = 0
while rounds < 2 or not os.path.exists(stop):
    os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    f.seek(0)
    at = 0
    while at < len(want):
        piece = f.read(1 << 20)
        assert piece and piece == want[at:at + len(piece)], (rounds, at)
        at += len(piece)
        time.sleep(0.02)  # other tests need the processor, too
    rounds += 1
EOF
python3 "$work/writer.py" "$M/tree/written/log" "$work/stop" & writer=$!
python3 "$work/reader.py" "$M/tree/two-chunks" "$work/tree/two-chunks" "$work/stop" & reader=$!
exec 9> "$M/tree/written/held"; echo first >&9
check "a file that is open for writing, but rests, changes" replicas set 3 "$M/tree/written/held" --wait
check "and has three" is 3 told "$M/tree/written/held" replicas
echo second >&9; exec 9>&-
while [ ! -e "$work/calm" ]; do echo busy; done > "$M/tree/written/busy" & busy=$!
check "one that is written all the time waits" bash -c "'$cairn' replicas set 3 '$M/tree/written/busy' | grep 'being written'"
check "D57: then its writer waits, and it changes" wait_for 90 job_is done
touch "$work/calm"; wait $busy
check "and has three, too" is 3 told "$M/tree/written/busy" replicas
check "its contents" is "first second" bash -c "tr '\n' ' ' < '$M/tree/written/held' | sed 's/ $//'"
equal() { diff -r -x written "$work/tree" "$M/tree"; }
files=$(find "$M/tree" -type f -not -path "*/written/*" | wc -l)
for copies in 3 1 2; do
    check "existing files get $copies" replicas set $copies "$M/tree" -r --wait --yes
    sed 's/^/# /' "$work/step.out"
    check "all contents are the same" equal
    check "all have $copies" all_have $copies
    check "and are $copies times there" is "$copies" told "$M/tree/two-chunks" replicas_now
    check "as many as there are were counted" [ "$(newest shards_done)" -ge "$files" ]
done

# ---- the job goes on whoever dies, and does what it is told ----
# abandon COPIES RATE: the tool is killed once its job runs.
abandon() {
    "$cairn" replicas set "$1" "$M/tree" -r --wait --yes --bwlimit "$2" &
    local tool=$!
    wait_for 60 job_is running
    kill -9 $tool; wait $tool
} > /dev/null 2>&1
abandon 3 3M
check "its tool is killed, it goes on" job_is running
check "paused" "$cairn" job pause --cluster "$D" "$(newest job)"
sleep 3
check "it stays so" job_is paused
check "another number for the same files is refused" bash -c "'$cairn' replicas set 1 '$M/tree/written' -r --yes 2>&1 | grep 'wait for it, or cancel it'"
check "it goes on" "$cairn" job resume --cluster "$D" "$(newest job)"
"$cairn" dev kill --dir "$D" leader > /dev/null
sleep 2; "$cairn" dev kill --dir "$D" c4 > /dev/null
check "without a limit" "$cairn" job set --cluster "$D" "$(newest job)" --bwlimit 0
check "a leader and a chunkserver die meanwhile: it ends" wait_for 120 job_is done
check "contents" equal
check "all have three copies" all_have 3
check "they come back" "$cairn" dev start --dir "$D" all
check "in sync" wait_for 90 all_copies
check "three of each" is 3 told "$M/tree/two-chunks" replicas_now
abandon 1 4M
sleep 1 # some files are half copied
check "cancelled" "$cairn" job cancel --cluster "$D" "$(newest job)"
check "nothing is lost" equal
check "again, to the end" replicas set 2 "$M/tree" -r --wait --yes
check "all have two copies" all_have 2
check "by the attribute it is moved too" set_attribute "$M/tree/two-chunks" 3
check "three copies" is 3 told "$M/tree/two-chunks" replicas
check "and seen at once" is 3 attribute "$M/tree/two-chunks"

# ---- one job that hardly gets on holds up no other ----
mkdir "$M/slow" "$M/quick"
python3 -c "
import sys
for i in range(1200): open(f'{sys.argv[1]}/slow/{i}', 'w').write('x' * 12288)
for i in range(20): open(f'{sys.argv[1]}/quick/{i}', 'w').write('x' * 4096)" "$M"
check "a job with 1,200 files in hand and 4 KiB a second" replicas set 3 "$M/slow" -r --bwlimit 4K
slow=$(newest job)
sleep 3
check "another one ends beside it" timeout 30 "$cairn" replicas set 3 "$M/quick" -r --wait
check "the slow one is cancelled" "$cairn" job cancel --cluster "$D" "$slow"

touch "$work/stop"
check "the writer lost nothing" wait $writer
check "the reader saw nothing" wait $reader
check "remount" remount
check "contents in the end" equal
check "the metadata is sound" timeout 60 "$cairn" fsck --cluster "$D"
is_clean() { [ "$(status_value deletes_pending)" = 0 ]; }
check "the old chunks are removed" wait_for 60 is_clean
cluster_down

# A leader that has no successor ends with its files half copied.
rm -r "$D"
cluster_up --meta 1 --chunk 3
head -c 8M /dev/urandom > "$M/slow"
"$cairn" replicas set 3 "$M/slow" --bwlimit 100K > /dev/null
check "a file is being copied" wait_for 30 compgen -G "$D/c1/data/3-*/*"
kill "$(cat "$D/m1/pid")"
check "its leader stops cleanly" wait_for 30 grep 'meta.stopped clean=1' "$D/m1/log"
"$cairn" dev kill --dir "$D" all > /dev/null
