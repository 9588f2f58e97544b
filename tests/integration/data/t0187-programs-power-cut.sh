#!/bin/bash
# P11: all servers lose power at a random moment, each with a disk of its own, under logs, `sed -i`, git and SQLite (programs.py).
# They go on without an operator. In odd rounds the mount's host loses power, too; in even ones its programs run on.
# One more cut, before the rounds, follows each way to write a file without an fsync (patterns.py).
# ROUNDS=, SEED= of the moments, FS=xfs for the chunkservers' disks. LOCAL=1 runs the same on one such disk without Cairn, to compare.
. "$(dirname "$0")/../../lib/integration.sh"
. "$lib/disks.sh"
begin t0187-programs-power-cut
RANDOM=${SEED:=$RANDOM}
echo "# SEED=$SEED"
ROUNDS=${ROUNDS:-3} FS=${FS:-ext4} LOCAL=${LOCAL:-}
servers=(m1 m2 m3 c1 c2 c3) notes=$work/notes load=
trap 'code=$?; end_load; cluster_down; umount -l "${disks[@]}" 2> /dev/null; (exit $code); finish' EXIT

end_load() { [ -z "$load" ] || { kill -9 -- "-$load"; wait "$load"; } 2> /dev/null; load=; }
has_load_ended() { ! kill -0 "$load"; }
goes_on() { sleep 2 && touch "$notes/stop" && wait_for 120 has_load_ended && wait "$load"; }
is_healthy() { "$cairn" health --cluster "$D"; }
judge() { timeout 300 python3 "$here/programs.py" judge "$M" "$notes" | tee -a "$work/verdicts"; return "${PIPESTATUS[0]}"; }

if [ -n "$LOCAL" ]; then
    new_disk local "$FS" "$M"
else
    few_shards 64 --chunk 3
    new_server_disks
fi || { echo "ok $test_name # skipped: no loop devices"; exit 0; }
[ -n "$LOCAL" ] || { cluster_up; "$cairn" config set down_out 10m --cluster "$D" > /dev/null; }
patterns() { python3 "$here/patterns.py" "$1" "$M" > "$work/patterns"; }
check "the patterns are set up" patterns setup
check "the patterns are written" patterns write
if [ -z "$LOCAL" ]; then
    # shellcheck disable=SC2046 # a word for each process
    power_off $(server_pids)
    "$cairn" dev kill --dir "$D" mount > /dev/null
    umount -l "$M"
else
    power_off
fi 2> /dev/null
mount_disks || { not_ok "the disks mount again"; exit 1; }
[ -n "$LOCAL" ] || cluster_up
check "each pattern has left what it may" patterns judge
sed 's/^/# /' "$work/patterns"

mkdir "$notes"
check "the programs are set up" python3 "$here/programs.py" setup "$M" "$notes"

for round in $(seq "$ROUNDS"); do
    rm -f "$notes/stop"
    setsid python3 "$here/programs.py" run "$M" "$notes" > "$work/load.out" 2>&1 &
    load=$!
    sleep "$((1 + RANDOM % 6)).$((RANDOM % 1000))"
    # shellcheck disable=SC2046 # a word for each process
    if [ -n "$LOCAL" ]; then
        power_off "-$load" && end_load
    elif ((round % 2)); then
        power_off "-$load" $(server_pids)
        "$cairn" dev kill --dir "$D" mount > /dev/null
        end_load
        umount -l "$M" 2> /dev/null
    else
        power_off $(server_pids)
    fi 2> /dev/null
    mount_disks || { not_ok "round $round: the disks mount again"; exit 1; }
    [ -n "$LOCAL" ] || cluster_up
    if [ -n "$load" ]; then
        check "round $round: each program goes on" goes_on
        end_load
        sed "s/^/# round $round: /" "$work/load.out" | head
        drop_pages "$M"
    fi
    check "round $round: the programs find their files" judge
    [ -n "$LOCAL" ] || check "round $round: health is OK by itself" wait_for 90 is_healthy
done

echo "# $ROUNDS power cuts; git with its defaults broke in $(grep -c '^git-default is' "$work/verdicts"); $(grep -c 'has zeros' "$work/verdicts") logs got zeros"
[ -z "$LOCAL" ] || exit 0
echo "# $(cat "$D"/m?/log | grep -c 'file\.cut') files were cut"
check "no file is damaged" "$cairn" damage ls --cluster "$D"
check "the metadata is sound" "$cairn" fsck --cluster "$D"
