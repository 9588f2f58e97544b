#!/bin/bash
# A rolling upgrade under load from an old and a new mount: daemons in random order, forth and back, then `cairn upgrade finish`.
# Releases that are too old or too new are refused. ROUNDS= of forth and back, SEED= of the order.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0076-upgrade
stand_ins=${CAIRN_NEXT:-$work/stand-ins}
[ -d "$stand_ins/later" ] || "$lib/next_release.py" "$stand_ins" > /dev/null || { not_ok "the stand-ins are built"; exit 1; }
old=$cairn new=$stand_ins/next/tools/cairn later=$stand_ins/later/tools/cairn
. "$here/rolling.sh"

few_shards 64 --chunk 3
cluster_up
level=$("$old" status --cluster "$D" | grep -oP 'format level \K[0-9]+')
next=$((level + 1))
studio7() { CAIRN_KEY=$key "$1" ls cairn:/ --cluster "$(paste -sd, "$D/metaservers")"; } # TOOL
key=$("$old" client add studio7 --print-key --cluster "$D")
check "a workstation uses the old cluster, and is switched off" studio7 "$old"
check "a new mount works with old servers" "$new" mount "$D" "$second"
python3 "$here/steady_load.py" "$M" "$second" "$work/stop" "$work/manifest" > "$work/load.out" 2>&1 &
load=$!
check "nothing is to be finished" says "already use the formats" "$new" upgrade finish
refuse "a tool that is too new is refused" 5 "formats of an earlier release; install Cairn .*later" "$later" status --cluster "$D"

for round in $(seq "${ROUNDS:-1}"); do
    check "round $round: forth" roll "$new" "${servers[@]}"
    check "round $round: back" roll "$old" "${servers[@]}"
done

check "all but c3 are upgraded" roll "$new" m1 m2 m3 c1 c2
check "upgrade names who is behind" says "^Not upgraded yet: c3 \([0-9.]+\), .*:$M \([0-9.]+\)$" "$old" upgrade
check "status shows both releases" says "^release .*\+next.* level $level .*not finished" "$old" status
check "so does server ls" says '^c2 .*\+next' "$new" server ls
refuse "finish needs every server" 7 'Not upgraded yet: c3' "$new" upgrade finish --yes --cluster "$D"
stop c3
refuse "also one that is down" 7 'c3 is not responding' "$new" upgrade finish --yes --cluster "$D"
check "a chunkserver that is too new is refused" eval '"$later" dev start --dir "$D" c3; wait_for 30 grep "formats of an earlier release" "$D/c3/log" && { is_stopped c3 || stop c3; }'
check "c3 is upgraded" "$new" dev start --dir "$D" c3
wait_for 60 is_whole
refuse "finish asks first" 7 'yes' "$new" upgrade finish --cluster "$D"
check "upgrade names the workstation" says '^  studio7 .[0-9.]+, seen' "$new" upgrade
refuse "finish names the old mount" 6 "until all clients are upgraded.*${M:0:40}" "$new" upgrade finish --yes --cluster "$D"
refuse "and says that there is no way back" 6 "servers are upgraded and can no longer be downgraded" "$new" upgrade finish --yes --cluster "$D"
refuse "and which mount is left" 6 "^Not upgraded yet: .*:$M " "$new" upgrade finish --yes --cluster "$D"
check "status agrees" says "level $next .*no downgrade possible.*clients not finished" "$new" status
check "so does upgrade" says "can no longer be downgraded" "$new" upgrade
check "the new formats survive restarts" roll "$new" "${servers[@]}"

touch "$work/stop"
check "no call has failed, on the old mount or the new one" wait $load
sed 's/^[^#]/# &/' "$work/load.out"
check "an old tool still works" says "level $next" "$old" status

for name in m2 c2; do
    stop $name
    check "$name: the old release is refused" bash -c "! '$old' dev start --dir '$D' $name && grep 'too old for level $next; install' '$D/$name/log'"
    check "$name: the new one starts again" "$new" dev start --dir "$D" $name
done
stop m3 && rm -r "$D/m3/data"
"$old" dev start --dir "$D" m3 > /dev/null 2>&1
check "an old metaserver with an empty directory ends at the new level" wait_for 60 grep -E "Install the release|too old for level $next" "$D/m3/log"
wait_for 60 is_stopped m3
check "the new one goes on from there" "$new" dev start --dir "$D" m3
check "the cluster is whole" wait_for 60 is_whole

"$old" umount "$M"
check "without the old mount the upgrade is finished" wait_for 90 says "older than .*next are refused" "$new" upgrade finish --yes
refuse "F19: an old mount is refused, with advice" 0 'too old' sh -c "! '$old' mount '$D' '$M'"
is_told_by_next_leader() {
    ! studio7 "$old" && sleep 3 && "$new" meta transfer m1 --cluster "$D"
    "$new" meta transfer m2 --cluster "$D" && says 'CLIENT_REFUSED.* studio7 ' "$new" status
}
check "so is the workstation, and health names it" wait_for 60 is_told_by_next_leader

"$cairn" umount "$second"
cairn=$new
check "all stops" cluster_down
cluster_up
check "upgrade still names the workstation" says '^  studio7 .[0-9.]+, refused' "$new" upgrade
check "until it is upgraded" eval 'studio7 "$new" && ! says studio7 "$new" upgrade'
check "nothing that was fsynced is lost" python3 "$here/steady_load.py" --verify "$M" "$work/manifest"
check "the metadata is sound" "$new" fsck --cluster "$D"
