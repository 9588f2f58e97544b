#!/bin/bash
# A cluster of the last release, built from the repository's history, is upgraded to this tree under load from an old and a new mount:
# daemons in random order, forth and back. ROUNDS= of forth and back, SEED= of the order.
. "$(dirname "$0")/lib.sh"
begin t0082-last-release
last=${CAIRN_LAST:-$work/last}
[ -x "$last/tools/cairn" ] || "$here/../lib/last_release.sh" "$last" > /dev/null || { not_ok "the last release is built"; exit 1; }
old=$last/tools/cairn new=$cairn
. "$here/rolling.sh"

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
refuse "there is no trash before the upgrade is finished" 7 'cairn upgrade' "$new" trash ls "$second"
refuse "nor its policy" 3 'trash_keep' "$new" config set trash_keep 1h --cluster "$D"
check "finish" "$new" upgrade finish --yes --cluster "$D"
mkdir "$M/old" && echo kept > "$M/old/file" && rm -r "$M/old" && sync "$M"
refuse "an old mount does not reach the trash" 7 'past an old mount' "$new" trash ls "$M"
check "but what it removes is restored" "$new" trash restore "$second/old"
check "and it sees that" grep kept "$M/old/file"
touch "$work/stop"
check "no call has failed, on the old mount or the new one" wait $load
sed 's/^[^#]/# &/' "$work/load.out"
check "an old tool still works" "$old" status --cluster "$D"

"$cairn" umount "$second"
cairn=$new
check "all stops" cluster_down
cluster_up
check "nothing that was fsynced is lost" python3 "$here/steady_load.py" --verify "$M" "$work/manifest"
check "the metadata is sound" "$new" fsck --cluster "$D"
