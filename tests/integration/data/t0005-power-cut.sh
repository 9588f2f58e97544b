#!/bin/bash
# P1: the machine's power cut under every daemon's disk (loop ext4 + EXT4_IOC_SHUTDOWN) in the middle of
# the fsyncing writer: nothing of the manifest is lost. ROUNDS=10 for the long form.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0005-power-cut
ROUNDS=${ROUNDS:-2}
own_disk || { echo "ok $test_name # skipped: no loop devices"; exit 0; }
cluster_up
# As a database writes: in place, with fdatasync, which the leader does not hear of. It prints each number that is durable.
overwrite() {
    python3 -uc '
import itertools, os, sys
file = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT | os.O_TRUNC)
os.write(file, b"0".rjust(4096) * 64), os.fsync(file)
for n in itertools.count(1):
    os.pwrite(file, str(n).rjust(4096).encode(), n % 64 * 4096), os.fdatasync(file), print(n)' "$M/pages" > "$work/durable" 2> /dev/null
}
has_pages() {
    python3 -c '
import sys
last, pages = int(open(sys.argv[2]).read().split()[-1]), open(sys.argv[1], "rb").read()
for n in range(max(1, last - 62), last + 1):
    assert int(pages[n % 64 * 4096:][:4096]) == n' "$M/pages" "$work/durable"
}
lost=0 total=0
for round in $(seq "$ROUNDS"); do
    python3 "$lib/manifest_writer.py" "$M" "$work/manifest" "$round" > "$work/writer.out" 2>&1 &
    writer=$!
    overwrite &
    sleep 3
    cut_power
    kill -9 $writer 2> /dev/null; wait 2> /dev/null
    umount -l "$M" 2> /dev/null
    cluster_up
    result=$(timeout 120 python3 "$lib/manifest_check.py" "$M" "$work/manifest" 2>&1) || { echo "# round $round: $result" | tail -3; lost=$((lost + 1)); }
    check "round $round: what was overwritten with fdatasync is there" has_pages
    total=$(wc -l < "$work/manifest")
done
echo "# $ROUNDS power cuts, $total files fsynced and found"
check "no fsynced file lost in $ROUNDS power cuts" test $lost -eq 0
check "the manifest is not empty" test "$total" -gt "$ROUNDS"
cluster_down
