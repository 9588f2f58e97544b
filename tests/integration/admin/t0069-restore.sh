#!/bin/bash
# D4, docs/internals/backup.md: a backup under load; then servers are added, filled, drained and removed, so that many shards have no copy
# where the backup says. All metaservers are wiped. After a restore each unchanged file is equal, and the unreadable ones are listed.
# Nothing is deleted until --finish, so a newer backup can still be restored, also after all chunkservers were killed.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0069-restore
broken=${broken/other_history|/}
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
step() { timeout 600 python3 "$here/restored.py" "$1" "$M" "$work" "$cairn"; }
health_says() { "$cairn" health | grep -E "$1"; }
backup() { "$cairn" meta backup "$work/$1"; }
restore() { "$cairn" meta restore "$work/$1"/*.backup "${@:2}"; }
wipe() { for one in "$D"/m[0-9]*; do "$cairn" dev kill "${one##*/}"; rm -rf "$one/data"; done > /dev/null 2>&1; }
chunks_of() { find "$D"/c[345]/data/[12]-* -name "$(printf %x "$1").*" | grep .; }
has_gone() { ! chunks_of "$1"; }
is_serving() { all_copies && timeout 10 ls "$M/two"; }
verdicts() { grep -c inventory.dead "$D/c3/log"; }
has_more_verdicts() { [ "$(verdicts)" -gt "$verdicts_before" ]; }
is_balanced() {
    "$cairn" server ls -o json | python3 -c 'import json, sys; sys.exit(any(s["slots_moving"] or not s["slots"] for s in json.load(sys.stdin)))'
}
has_written() { [ "$(wc -l < "$work/manifest")" -ge "$1" ]; }

few_shards "${SHARDS:-32}" --chunk 3
sed -i '/^\[store\]/a stray_grace = 1ms\ninventory_every = 1s' "$D"/c?/chunkserver.conf
cluster_up
mkdir "$M/one" "$M/two"
"$cairn" replicas set 1 "$M/one" > /dev/null
check "files with one and two replicas" step make
touch "$work/manifest"
python3 "$lib/manifest_writer.py" "$M" "$work/manifest" 69 2> "$work/writer.out" &
writer=$!
trap 'code=$?; kill -9 $writer 2> /dev/null; (exit $code); finish' EXIT
wait_for 60 has_written 10
cp "$work/manifest" "$work/manifest.first"
check "a backup while files are written" backup first

check "files are removed, changed, made, and given other numbers of replicas" step change
purge_trash
later=$(stat -c %i "$M/later")
check "two servers are added" sh -c "'$cairn' dev add-chunk && '$cairn' dev add-chunk"
check "they get their share" wait_for 300 is_balanced
check "files are overwritten in place" step overwrite
check "two are drained" timeout 600 "$cairn" server drain c1 c2 --wait --yes
check "and removed" sh -c "'$cairn' server remove c1 c2 && '$cairn' dev remove-chunk c1 && '$cairn' dev remove-chunk c2"
check "the chunks of deleted files are gone" wait_for 60 sh -c "'$cairn' status -o json | grep -q '\"deletes_pending\": 0'"
cp "$work/manifest" "$work/manifest.second"
check "a second backup" backup second
refuse "no restore over a directory" 7 'is not empty' "$cairn" meta restore "$work"/first/*.backup
check "no write has failed" test ! -s "$work/writer.out"
wipe
{ kill -9 $writer; wait $writer; } 2> /dev/null

restore_first() { restore first > "$work/restore.out" 2>&1; }
check "the restore" wait_for 30 restore_first
[ $failed_steps -eq 0 ] || { sed 's/^/# /' "$work/restore.out"; exit 1; }
verdicts_before=$(verdicts)
check "it has found the new servers" grep 'from the disks: 3 of 3' "$work/restore.out"
check "the mount that knew the lost history mounts again" wait_for 60 grep mount.other_history "$D/mount/log"
check "all shards serve" wait_for 60 is_serving
check "each file that was not changed is equal" step of_first_backup
check "those with newer bytes are listed, and no others" step newer_are_listed
check "also those that were written just before the backup" python3 "$lib/manifest_check.py" "$M" "$work/manifest.first"
check "health says that deletes are held" health_says DELETES_HELD
check "and that the files must be checked" health_says CHECK_DUE
check "the files that cannot be read are listed, and no others" step damage_is_listed
check "then health counts them" health_says DAMAGED
echo new > "$M/new"
check "a new file gets a number that no chunk has" test "$(stat -c %i "$M/new")" -gt "$later"
rm -r "$M/one" && purge_trash

"$cairn" umount "$M"
wipe
"$cairn" dev kill all > /dev/null
"$cairn" dev start c4 c5 > /dev/null
refuse "a silent disk stops a restore" 7 'c3 at .* does not reply' "$cairn" meta restore "$work"/second/*.backup
"$cairn" dev start c3 > /dev/null
check "a newer backup, with the tables that killed servers have kept" restore second
cluster_up
check "all shards serve again" wait_for 60 is_serving
check "the first restore has deleted nothing, nor has rm" step of_second_backup
check "and the writer's files are there" python3 "$lib/manifest_check.py" "$M" "$work/manifest.second"

"$cairn" umount "$M"
wipe
check "the first backup once more" wait_for 30 restore first
cluster_up
check "what was appended since does not show when a file grows" step grow
doomed=$(stat -c %i "$M/two/f24")
rm "$M/two/f24" && purge_trash
check "no chunk was called dead since the first restore" test "$(verdicts)" = "$verdicts_before"
check "finish" "$cairn" meta restore --finish
check "deleted files free their space" wait_for 60 has_gone "$doomed"
check "the chunks of the lost history are dead" wait_for 60 has_more_verdicts
check "a metaserver is added" "$cairn" dev add-meta
check "the metadata is sound" "$cairn" fsck
cluster_down
