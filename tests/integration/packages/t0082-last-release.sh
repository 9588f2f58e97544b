#!/bin/bash
# A cluster of the last release, built from the repository's history, is upgraded to this tree under load from an old and a new mount:
# daemons in random order, forth and back. ROUNDS= of forth and back, SEED= of the order.
# Then the oldest directories that are kept come to this tree by way of the last release.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0082-last-release
last=${CAIRN_LAST:-$work/last}
[ -x "$last/tools/cairn" ] || "$lib/last_release.sh" "$last" > /dev/null || { not_ok "the last release is built"; exit 1; }
old=$last/tools/cairn new=$cairn
. "$here/rolling.sh"
"$old" --version | sed 's/^/# from /'

cairn=$old
few_shards 64 --chunk 3
cluster_up
check "a new mount works with old servers" "$new" mount "$D" "$second"
python3 "$here/steady_load.py" "$M" "$second" "$work/stop" "$work/manifest" > "$work/load.out" 2>&1 &
load=$!
for round in $(seq "${ROUNDS:-1}"); do
    check "round $round: forth" roll "$new" "${servers[@]}"
    check "round $round: back" roll "$old" "${servers[@]}"
done
check "forth for good" roll "$new" "${servers[@]}"
check "status says that a step is left" says 'level 3 .*not finished' "$new" status
check "finish raises the level" says 'level 4 now' "$new" upgrade finish --yes
mkdir "$M/old" && echo kept > "$M/old/file" && rm -r "$M/old" && sync "$M"
check "what the old mount removes is restored" "$new" trash restore "$second/old"
check "and it sees that" grep kept "$M/old/file"
touch "$work/stop"
check "no call has failed, on the old mount or the new one" wait $load
sed 's/^[^#]/# &/' "$work/load.out"
check "an old tool still works" "$old" status --cluster "$D"

check "du equals a walk" python3 "$lib/quota.py" sums "$new" "$second" "$second"
mkdir "$second/limited"
check "a quota is set while the old mount works" "$new" quota set "$second/limited" --size 1M
refuse "it meets the limit" 1 'quota exceeded' dd if=/dev/zero of="$M/limited/old" bs=1M count=2
"$old" umount "$M"
refuse "the mount from before the finish meets the limit" 1 'quota exceeded' dd if=/dev/zero of="$second/limited/large" bs=1M count=2

check "the mount from before the finish reads a snapshot" sh -c "'$new' snapshot create '$second' first && grep kept '$second/.snap/first/old/file'"

"$new" umount "$second"
cairn=$new
check "all stops" cluster_down
cluster_up
check "nothing that was fsynced is lost" python3 "$here/steady_load.py" --verify "$M" "$work/manifest"
check "the metadata is sound" "$new" fsck --cluster "$D"

# This leaves rows of level 1 in the database, and older checkpoints beside it.
cluster_down
rm -r "$D"/[cm][0-9]/data
tar -C "$D" -xf "$top/tests/golden/releases/0.2.0.tar.xz"
is_as_listed() { python3 "$lib/tree.py" "$M" | diff -a "$D/listing" -; }
has_checkpointed() { [ "$(grep -l checkpoint.done "$D"/m?/log | wc -l)" = 3 ]; }
check "level 1 is refused" bash -c "! '$new' dev up --dir '$D'"
cluster_down
cairn=$old
cluster_up
check "the last release raises it" wait_for 60 says 'level 3' "$old" upgrade finish --yes
check "and counts the files" wait_for 60 "$old" du cairn:/ --cluster "$D"
check "all copies get in sync" wait_for 60 is_whole
cluster_down
truncate -s 0 "$D"/m?/log
cairn=$new
cluster_up
check "this tree reads the old rows" is_as_listed
check "R29: it writes checkpoints of its own at once" wait_for 30 has_checkpointed
cluster_down
rm -r "$D"/m?/data/database*
cluster_up
check "so it can rebuild its databases" is_as_listed
check "the metadata is sound again" "$new" fsck --cluster "$D"
