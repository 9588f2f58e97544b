#!/bin/bash
# R31: on a damaged page LMDB may crash, loop, or overwrite the heap and return. The metaserver rebuilds its database, and has
# all files. A page that the disk cannot read raises SIGBUS, with the same result. This needs the kernel: its signals, and the
# processor time of a thread.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0184-database-crashes
cluster_up --meta 1 --chunk 2
mark=$D/m1/data/database.state
start() {
    CRASH_AT=$work LD_PRELOAD=$build/tests/integration/meta/crash-at.so ASAN_OPTIONS=verify_asan_link_order=0 \
        "$build/metaserver/cairn-metaserver" --config "$D/m1/metaserver.conf" >> "$D/m1/log" 2>&1 &
    pid=$!
}
# The tool has no cache.
has_all_files() { [ "$(status_value meta.files)" = "$files" ] && "$cairn" fsck --cluster "$D"; }
has_said_or_ended() { grep "$1" "$D/m1/log" || ! kill -0 $pid; }
# meets FAULT TEXT: a checkpoint steps through the database, on the loop and on a worker.
meets() {
    touch "$work/$1"
    timeout 10 "$cairn" meta checkpoint --cluster "$D"
    wait_for 300 has_said_or_ended "$2" && [ "$(grep -c "$2" "$D/m1/log")" = 1 ] && wait_for 60 has_all_files
}
touch "$M"/file-{1..400} && timeout 30 "$cairn" umount "$M"
files=$(status_value meta.files)
check "it has 400 files" test "$files" -ge 400
"$cairn" dev kill --dir "$D" m1 > /dev/null
start
check "it runs" wait_for 60 has_all_files
check "a crash in LMDB on a worker" meets crash "operation crashed"
check "a loop in LMDB" meets loop "is hanging" # it needs 5 s of CPU
check "a page behind the end of the file" eval 'truncate -s 8192 "$D/m1/data/database/data.mdb" && timeout 10 "$cairn" fsck --cluster "$D"; meets nothing SIGBUS'
[ $failed_steps -eq 0 ] || { kill -9 $pid; exit 1; }

check "the database is trusted" wait_for 60 test -e "$mark"
touch "$work/abort"
timeout 5 "$cairn" config set trash_keep 1h --yes --cluster "$D" > /dev/null 2>&1
check "a flush aborts" wait_for 60 test ! -e "$work/abort"
[ $failed_steps -eq 0 ] || kill -9 $pid
wait $pid 2> /dev/null
check "a crash outside LMDB ends the process" test $? = 134
check "and the database is not trusted" test ! -e "$mark"
start
check "the next start has all files" wait_for 60 has_all_files
kill $pid
wait $pid
check "it stops cleanly" test $? = 0
