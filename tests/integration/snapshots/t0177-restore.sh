#!/bin/bash
# F7, F8: a backup names chunks that were copied on write and deleted since. After a restore each file has its newer chunk, and never a torn
# copy. A snapshot that the lost history has removed shows its own bytes or an error.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0177-restore
traced=1
. "$here/snapshots.sh"
command -v strace > /dev/null || { skip "a torn copy-on-write" "needs strace"; exit 0; }
start --chunk 2
head -c 8M /dev/urandom > "$work/old" && cp "$work/old" "$work/new" && mark 1 "$work/new"
mkdir "$M"/{later,removed,kept,planned,moved}
mark 0 {"$work","$M/moved"}/two && mark 16384 {"$work","$M/moved"}/two
for name in later/{copied,torn} removed/{written,idle} kept/file source; do put "$work/old" "$M/$name"; done
check "a clone and two snapshots" eval 'cp "$M/source" "$M/clone" && sync "$M/clone" && take removed s && take kept s'
mapfile -t deleted < <(for name in later/{copied,torn} removed/written source moved/two; do copies_of "$name"; done)
mkdir "$M/limited" && "$cairn" quota set "$M/limited" --size 1G > /dev/null && put "$work/old" "$M/limited/orphan"
exec 7< "$M/limited/orphan" && rm "$M/limited/orphan" && sync "$M/limited"
check "a backup, with an orphan below a quota" "$cairn" meta backup "$work/backup"
exec 7<&-

check "files are copied on write under a later snapshot, which is removed" eval 'take later s && mark 1 "$M"/later/* && drop later s'
check "a snapshot is removed, and then its file is written" eval 'drop removed s && mark 1 "$M/removed/written"'
check "source and clone are copied on write, and a file whose snapshot stays" mark 1 "$M"/{source,clone,kept/file}
check "a file of two chunks gets other replicas" "$cairn" replicas set --wait 1 "$M/moved/two"
deleted+=("$(copies_of moved/two | grep '/data/1-.*\.0\.[^.]*$')")
check "then one of them is copied on write" eval 'take moved s && mark 0 "$M/moved/two" && drop moved s'
check "the old chunks are deleted" wait_for 60 are_gone "${deleted[@]}"
check "another snapshot" take later again
unsupervise "$M"
step "a second copy-on-write is torn" cow leave_torn later/torn
umount -l "$M"
lose_metadata
"$cairn" dev start c1 c2 > /dev/null
restore

for name in later/{copied,torn} removed/written source clone; do check "$name has its newer chunk" holds "$work/new" "$name"; done
check "the moved file has both chunks" holds "$work/two" moved/two
check "a file whose old chunk is there is whole" eval 'holds "$work/old" kept/file || holds "$work/new" kept/file'
refuse "the removed snapshot shows no newer bytes" 2 "Input/output error" cmp "$work/old" "$M/removed/.snap/s/written"
refuse "its loss is listed" 1 "^/removed/.snap/s/written " "$cairn" damage ls
cp "$M/kept/file" "$work/kept"
check "files can be written" mark 2 "$work"/{new,kept} "$M"/{later/torn,removed/idle,kept/file}
check "no chunk of the lost history shows in them" eval 'holds "$work/new" later/torn && holds "$work/kept" kept/file'
for name in removed/.snap/s/idle kept/.snap/s/file; do check "$name is as it was" holds "$work/old" "$name"; done

check "a schedule" "$cairn" snapshot schedule cairn:/planned --daily 1
check "rests while deletes are held" eval '! wait_for 3 eval "snapshots_of planned | grep auto"'
check "the restore is finished" "$cairn" meta restore --finish
check "then the schedule runs" wait_for 90 eval 'snapshots_of planned | grep auto'
check "no damage is left without the removed snapshot" eval 'drop removed s && wait_for 60 "$cairn" damage ls'
check "the metadata is sound" "$cairn" fsck
