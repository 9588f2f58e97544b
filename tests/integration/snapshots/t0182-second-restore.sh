#!/bin/bash
# F8: the operator restores a backup, programs write, and then a newer backup turns up. Its snapshot and its clone share chunks that
# the older backup did not know to be frozen. They have not changed. Nor does a file get bytes that are older than the newer backup.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0182-second-restore
. "$here/snapshots.sh"
go_back_to() { # BACKUP
    "$cairn" umount "$M" > /dev/null
    lose_metadata
    ln -sfn "$1" "$work/backup"
    restore
}

start --chunk 2
head -c 2M /dev/urandom > "$work/old" && cp "$work/old" "$work/new"
mkdir "$M/home" && put "$work/old" "$M/home/file"
mkdir "$M/kept" && put "$work/old" "$M/kept/file" && cp "$work/old" "$work/kept"
check "a backup, with a snapshot" eval 'take kept s && "$cairn" meta backup "$work/older"'
check "its file is written" mark 7 "$work/kept" "$M/kept/file"
check "a clone and a snapshot" eval 'cp "$M/home/file" "$M/home/clone" && sync "$M/home/clone" && take home s'
check "the clone has no chunk of its own" eval '! copies_of home/clone'
check "a newer backup" "$cairn" meta backup "$work/newer"
backed_up=$SECONDS
check "that file is written again, later than a lease" wait_for 30 eval 'mark 8 "$work/kept" "$M/kept/file" && [ $SECONDS -gt $((backed_up + 4)) ]'

go_back_to older
check "the file is overwritten" mark 1 "$work/new" "$M/home/file"
check "and has its new bytes" holds "$work/new" home/file
check "the other one is as in the older backup, and is overwritten" eval 'holds "$work/old" kept/file && mark 1 "$M/kept/file"'

go_back_to newer
for name in file clone .snap/s/{file,clone}; do check "$name is as in the newer backup" holds "$work/old" "home/$name"; done
check "the other one has all writes from before the first restore" holds "$work/kept" kept/file
check "the restore is finished" "$cairn" meta restore --finish
check "the metadata is sound" "$cairn" fsck
