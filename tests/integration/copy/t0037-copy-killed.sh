#!/bin/bash
# A copy that is killed at any moment leaves whole files only; begun again, it goes on, and in the end all is equal.
# So it does when it was only frozen for too long.   ROUNDS=70 for some 50 kills each way, SEED
. "$(dirname "$0")/../../lib/integration.sh"
begin t0037-copy-killed
cluster_up
export CAIRN_CLUSTER=$D
L=$work/local
seed=${SEED:-$RANDOM}; RANDOM=$seed
tree() { python3 "$lib/tree.py" "$1"; }
make_source() { # 1,500 small files in 30 directories, hard links among them, and some large ones
    python3 - "$1" <<'PY'
import os, random, sys
os.makedirs(sys.argv[1]); os.chdir(sys.argv[1])
for directory in range(30):
    os.mkdir("d%d" % directory)
    for file in range(50):
        with open("d%d/f%d" % (directory, file), "wb") as out:
            out.write(os.urandom(random.randrange(8192)))
    os.link("d%d/f0" % directory, "link%d" % directory)
    os.utime("d%d" % directory, (1, directory))
for file in range(4):
    with open("large%d" % file, "wb") as out:
        out.write(os.urandom(40 << 20))
PY
}
# whole SOURCE TARGET: what is there has its size and time; temporary files and marks are no part of it.
whole() {
    python3 - "$1" "$2" <<'PY'
import os, sys
source, target = sys.argv[1:]
bad = there = 0
for above, directories, files in os.walk(target):
    for name in files:
        if name.startswith(".cairn-cp-"):
            continue
        there += 1
        path = os.path.join(above, name)
        is_, was = os.lstat(path), os.lstat(os.path.join(source, os.path.relpath(path, target)))
        if (is_.st_size, is_.st_mtime_ns) != (was.st_size, was.st_mtime_ns):
            bad += 1
            print(path, is_.st_size, was.st_size)
print(there, "there")
sys.exit(bad != 0)
PY
}
inodes() { (cd "$1" && find . -type f ! -name '.cairn-cp-*' -printf '%i %p\n' | sort); }
sessions() { [ "$("$cairn" fsck -o json | python3 -c 'import json, sys; print(json.load(sys.stdin)["sessions"])')" = "$1" ]; }
# killed_again NAME FROM TO SOURCE TARGET: SOURCE and TARGET are where FROM and TO can be looked at
killed_again() {
    local name=$1 from=$2 to=$3 source=$4 target=$5 round kills=0 half=0 again=0 status
    for round in $(seq "${ROUNDS:-12}"); do
        "$cairn" cp -r "$from" "$to" 2> /dev/null &
        sleep "0.$(printf %03d $((RANDOM % 400 + 20)))"
        kill -9 $! 2> /dev/null && kills=$((kills + 1))
        wait $! 2> /dev/null; status=$?
        # A slow disk may still hold the run's last entries. This one is applied after them.
        "$cairn" mkdir "cairn:/after-$name-$round"
        sleep 1.1 # the mount may know what it saw for a second
        [ -d "$target" ] || continue
        whole "$source" "$target" > "$work/whole" || { half=$((half + 1)); head -3 "$work/whole" | sed 's/^/# /'; }
        inodes "$target" > "$work/now"
        [ -e "$work/before" ] && [ "$(comm -23 "$work/before" "$work/now" | wc -l)" != 0 ] && again=$((again + 1))
        mv "$work/now" "$work/before"
        [ $status = 0 ] && rm -rf "$target" "$work/before" # it came to its end: from the start again
    done
    # A request of a killed run may still be served, and make a temporary file behind the last run's back.
    [ "$name" = out ] || check "$name: the sessions of the killed runs end" wait_for 90 sessions 1
    "$cairn" cp -r "$from" "$to" > "$work/last" 2>&1; status=$?
    sleep 1.1
    inodes "$target" > "$work/now"
    check "$name: it was killed in the middle, $kills times (seed=$seed)" test "$kills" -gt 2
    check "$name: no half file under a final name" test "$half" = 0
    check "$name: what was there was not sent again" test "$again" = 0 -a "$(comm -23 "$work/before" "$work/now" | wc -l)" = 0
    check "$name: the last run ends well" test "$status" = 0
    check "$name: all is equal" diff <(tree "$source") <(tree "$target")
    check "$name: nothing is left over" test -z "$(find "$target" -name '.cairn-cp-*')"
    rm -f "$work/before"
}
make_source "$L/source"
killed_again in "$L/source" cairn:/copy "$L/source" "$M/copy"
killed_again out cairn:/copy "$L/back" "$M/copy" "$L/back"

# ---- a copy that is frozen until the cluster has given it up: its session is gone, and what it had begun ----
"$cairn" cp -r "$L/source" cairn:/frozen > "$work/last" 2>&1 &
copy=$!
check "a copy begins" wait_for 20 test -e "$M/frozen/d10"
kill -STOP $copy
# Others stand in the middle of a large file. A write that waits for room fails, and the file is given up without a flush.
head -c 150M /dev/urandom > "$L/large"
has_read() { awk '$1 == "rchar:" { exit $2 < 70 * 2 ^ 20 }' "/proc/$1/io"; }
large=()
for n in 0 1 2 3 4; do
    "$cairn" cp "$L/large" cairn:/large$n > "$work/large$n" 2>&1 &
    large[n]=$!
    while kill -0 $! && ! has_read $!; do :; done
    kill -STOP $!
done
"$cairn" meta transfer m1 > /dev/null; "$cairn" meta transfer m2 > /dev/null # a new leader keeps no session that it has not heard
cat "$M/copy/link0" > /dev/null # and ends them after 5 s when a mount asks for a file
check "the cluster forgets it" wait_for 90 sessions 1
kill -CONT $copy; wait $copy
check "it goes on to its end" test $? = 0
for n in "${!large[@]}"; do
    kill -CONT "${large[n]}"; wait "${large[n]}"
    check "so does that of a large file" test $? = 0
    check "which is equal" cmp "$L/large" "$M/large$n"
done
sleep 1.1
check "all is equal" diff <(tree "$L/source") <(tree "$M/frozen")
check "cluster stops" cluster_down
