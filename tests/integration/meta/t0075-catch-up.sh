#!/bin/bash
# R24: a wiped metaserver catches up with one fetch, while changes go on faster than it can fetch. The leader writes several
# checkpoints meanwhile, and gets more than 64 MiB of log. STATE_KIB=1400 for the long form.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0075-catch-up
. "$here/metas.sh"
metas_begin --checkpoint-log 16MiB --election 1500ms
for i in 1 2 3; do meta_start $i; done
metas_mount
wait_for 20 mkdir "$M/first"
lead=$(leader); late=$((lead % 3 + 1))
meta_end $late 9; rm -rf "$work/m$late"; : > "$work/m$late.log"

# Random values cannot be packed. One of them is then set again and again: the log grows by 8 MiB a second, and the state does not.
python3 - "$M" "${STATE_KIB:-768}" "$work" << 'P' & changer=$!
import os, sys, time
mount, kib, work = sys.argv[1:]
for n in range(int(kib) // 32):
    os.mkdir(f'{mount}/{n}')
    os.setxattr(f'{mount}/{n}', 'user.v', os.urandom(32 << 10))
begun, count = time.monotonic(), 0
while not os.path.exists(f'{work}/stop') and os.path.exists(work):
    os.setxattr(f'{mount}/0', 'user.v', os.urandom(32 << 10))
    count += 1
    if count % 32 == 0:
        with open(f'{work}/mib', 'a') as file:
            file.write('.')
    time.sleep(max(0, begun + count / 256 - time.monotonic()))
P
checkpoints() { grep -ac checkpoint.done "$work/m$lead.log"; }
check "the leader has dropped the log's beginning" wait_for 60 eval '[ "$(checkpoints)" -ge 2 ]'
before=$(checkpoints) mib=$(stat -c %s "$work/mib")
meta_start $late --snapshot-rate 64KiB
check "it installs a checkpoint" wait_for 120 grep -aq snapshot.installed "$work/m$late.log"
echo "# meanwhile $(($(stat -c %s "$work/mib") - mib)) MiB of changes, $(($(checkpoints) - before)) checkpoints;" \
    "$(grep -ao 'snapshot.installed.*' "$work/m$late.log")"
check "it was not the newest any more" test "$(checkpoints)" -gt "$before"
check "it catches up while the changes go on" wait_for 60 grep -aq meta.joined "$work/m$late.log"
check "with one fetch" test "$(grep -ac 'snapshot.fetch ' "$work/m$late.log")" = 1
touch "$work/stop"
check "no change failed" wait $changer
