#!/bin/bash
# P11: all servers lose power at a random moment, each with a disk of its own, under `>>`, `sed -i`, `mv`, `tar x`, git and SQLite
# (programs.py). They go on without an operator. In ROUNDS= cuts the mount's host loses power, too. In OUTAGES= more it does not: then
# the same programs run through all of them, no call fails, and no byte is lost.
# One more cut, before the rounds, follows each way to write a file without an fsync (patterns.py).
# SEED= of the moments, FS=xfs for the chunkservers' disks. LOCAL=1 runs the rounds on one such disk without Cairn, to compare.
. "$(dirname "$0")/../../lib/integration.sh"
. "$lib/disks.sh"
begin t0187-programs-power-cut
RANDOM=${SEED:=$RANDOM}
echo "# SEED=$SEED"
ROUNDS=${ROUNDS:-2} OUTAGES=${OUTAGES:-3} FS=${FS:-ext4} LOCAL=${LOCAL:-}
servers=(m1 m2 m3 c1 c2 c3) notes=$work/notes load=
trap 'code=$?; end_load; cluster_down; umount -l "${disks[@]}" 2> /dev/null; (exit $code); finish' EXIT

end_load() { [ -z "$load" ] || { kill -9 -- "-$load"; wait "$load"; } 2> /dev/null; load=; }
has_load_ended() { ! kill -0 "$load"; }
start_load() {
    setsid python3 "$here/programs.py" run "$M" "$notes" > "$work/load.out" 2>&1 &
    load=$!
}
moment() { sleep "$((1 + RANDOM % $1)).$((RANDOM % 1000))"; } # SECONDS at most
stop_load() { touch "$notes/stop" && wait_for 120 has_load_ended && wait "$load" || ! cat "$work/load.out"; }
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
[ -n "$LOCAL" ] || remount # or the files would count as new, and be synced after their close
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
[ -n "$LOCAL" ] || remount

for round in $(seq "$ROUNDS"); do
    start_load
    moment 6
    # shellcheck disable=SC2046 # a word for each process
    if [ -n "$LOCAL" ]; then
        power_off "-$load" && end_load
    else
        power_off "-$load" $(server_pids)
        "$cairn" dev kill --dir "$D" mount > /dev/null
        end_load
        umount -l "$M" 2> /dev/null
    fi 2> /dev/null
    mount_disks || { not_ok "round $round: the disks mount again"; exit 1; }
    [ -n "$LOCAL" ] || cluster_up
    check "round $round: no call has failed before the cut" eval '! grep . "$work/load.out"'
    check "round $round: the programs find their files" judge
    [ -n "$LOCAL" ] || check "round $round: health is OK by itself" wait_for 90 is_healthy
done
if [ -n "$LOCAL" ]; then
    echo "# $ROUNDS power cuts; git with its defaults broke in $(grep -c '^git-default is' "$work/verdicts"); $(grep -c 'has zeros' "$work/verdicts") logs got zeros"
    exit 0
fi

steps() { grep -c '^begun' "$notes/$1"; }
all_go_on() {
    local name
    local -A before
    for name in log-open log-never mv tar sqlite-wal; do before[$name]=$(steps $name); done
    for name in "${!before[@]}"; do wait_for 120 eval '[ "$(steps $name)" -gt "${before[$name]}" ]' || ! cat "$work/load.out" || return; done
}
start_load
for outage in $(seq "$OUTAGES"); do
    moment 3
    # shellcheck disable=SC2046 # a word for each process
    power_off $(server_pids) 2> /dev/null
    mount_disks || { not_ok "outage $outage: the disks mount again"; exit 1; }
    cluster_up
    check "outage $outage: the programs go on" all_go_on
    [ $failed_steps = 0 ] || exit 1
done
check "no call has failed in $OUTAGES outages" stop_load
end_load
check "a new mount has empty caches" remount
check "and finds each byte" judge
check "health is OK by itself" wait_for 90 is_healthy
check "no mount has dropped data, and no file was cut" eval '! grep -E "data\.dropped|file\.cut" "$D"/{mount,m?}/log'
check "no file is damaged" "$cairn" damage ls --cluster "$D"
check "the metadata is sound" "$cairn" fsck --cluster "$D"
