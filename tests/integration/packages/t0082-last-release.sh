#!/bin/bash
# A cluster of the last release, built from the repository's history, is upgraded to this tree under load from an old and a new mount:
# daemons in random order, forth and back. ROUNDS= of forth and back, SEED= of the order. RELEASE= names an older release.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0082-last-release
last=${CAIRN_LAST:-$work/last}
[ -x "$last/tools/cairn" ] || "$lib/last_release.sh" "$last" > /dev/null || { not_ok "the last release is built"; exit 1; }
old=$last/tools/cairn new=$cairn
. "$here/rolling.sh"
"$old" --version | sed 's/^/# from /'
is_from_level_1() { [ "${RELEASE:-}" = 0.2.0 ]; } # it knows neither the trash nor quotas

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
if is_from_level_1; then
    refuse "there is no trash before the upgrade is finished" 7 'cairn upgrade' "$new" trash ls "$second"
    refuse "nor its policy" 3 'trash_keep' "$new" config set trash_keep 1h --cluster "$D"
    refuse "no sums before the finish" 7 'no sums yet' "$new" du cairn:/ --cluster "$D"
    refuse "and no quotas" 7 'no sums yet' "$new" quota set cairn:/ --size 1T --cluster "$D"
fi
refuse "finish raises the level, and names the old mount" 6 "stay off.*${M:0:40}" "$new" upgrade finish --yes --cluster "$D"
refuse "F19: there is no snapshot beside an old mount" 7 'upgrade finish' "$new" snapshot create "$second" early
check "status says that a step is left" says 'not finished' "$new" status
mkdir "$M/old" && echo kept > "$M/old/file" && rm -r "$M/old" && sync "$M"
! is_from_level_1 || refuse "an old mount does not reach the trash" 7 'past an old mount' "$new" trash ls "$M"
check "what the old mount removes is restored" "$new" trash restore "$second/old"
check "and it sees that" grep kept "$M/old/file"
check "the cluster counts its files, under load" wait_for 60 "$new" du cairn:/ --cluster "$D"
touch "$work/stop"
check "no call has failed, on the old mount or the new one" wait $load
sed 's/^[^#]/# &/' "$work/load.out"
check "an old tool still works" "$old" status --cluster "$D"

check "du equals a walk" python3 "$lib/quota.py" sums "$new" "$second" "$second"
mkdir "$second/limited" && echo text | tee "$second/limited/kept" > "$second/limited/removed"
if is_from_level_1; then
    refuse "a quota is refused for the old mount, by name" 7 "too old.*${M:0:40}" "$new" quota set "$second/limited" --size 1M
    "$old" umount "$M"
    check "without it the quota is set" "$new" quota set "$second/limited" --size 1M
    check "the old mount comes back" "$old" mount "$D" "$M"
    for write in 'touch new' 'mkdir new' 'echo more >> kept' 'truncate -s 2M kept'; do
        refuse "it may not add to the quota: $write" 0 'Read-only' sh -c "cd '$M/limited' && ! $write"
    done
    refuse "nor may an old tool" 1 'read-only' "$old" cp "$0" cairn:/limited/new --cluster "$D"
    check "it reads and removes there, and writes elsewhere" sh -c "cd '$M' && grep text limited/kept && rm limited/removed && echo text > elsewhere"
else
    check "a quota is set while the old mount works" "$new" quota set "$second/limited" --size 1M
    refuse "it meets the limit" 1 'quota exceeded' dd if=/dev/zero of="$M/limited/old" bs=1M count=2
fi
"$old" umount "$M"
refuse "the mount from before the finish meets the limit" 1 'quota exceeded' dd if=/dev/zero of="$second/limited/large" bs=1M count=2

check "without the old mount the upgrade is finished" wait_for 60 says 'snapshots work now' "$new" upgrade finish --yes
check "the mount from before the finish reads a snapshot" sh -c "'$new' snapshot create '$second' first && grep kept '$second/.snap/first/old/file'"
refuse "F19: an old mount is refused, with advice" 0 'too old' sh -c "! '$old' mount '$D' '$M'"
refuse "F19: so is an old tool" 0 'too old' sh -c "! '$old' cp '$0' cairn:/late --cluster '$D'"

"$new" umount "$second"
cairn=$new
check "all stops" cluster_down
cluster_up
check "nothing that was fsynced is lost" python3 "$here/steady_load.py" --verify "$M" "$work/manifest"
check "the metadata is sound" "$new" fsck --cluster "$D"
