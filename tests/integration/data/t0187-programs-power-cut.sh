#!/bin/bash
# P11: all servers lose power at a random moment, each with a disk of its own, under logs, `sed -i`, git and SQLite (programs.py).
# They go on without an operator. In odd rounds the mount's host loses power, too; in even ones its programs run on.
# One more cut, before the rounds, follows each way to write a file without an fsync (patterns.py).
# ROUNDS=, SEED= of the moments, FS=xfs for the chunkservers' disks. LOCAL=1 runs the same on one such disk without Cairn, to compare.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0187-programs-power-cut
RANDOM=${SEED:=$RANDOM}
echo "# SEED=$SEED"
ROUNDS=${ROUNDS:-3} FS=${FS:-ext4} LOCAL=${LOCAL:-}
servers=(m1 m2 m3 c1 c2 c3) notes=$work/notes load=
declare -A disks # image: place
trap 'code=$?; end_load; cluster_down; umount -l "${disks[@]}" 2> /dev/null; (exit $code); finish' EXIT

new_disk() { # NAME KIND PLACE
    disks[$work/$1.img]=$3
    mkdir -p "$3" && truncate -s 2G "$work/$1.img" && "mkfs.$2" -q "$work/$1.img" && mount -o loop "$work/$1.img" "$3" && rm -rf "$3/lost+found"
}
end_load() { [ -z "$load" ] || { kill -9 -- "-$load"; wait "$load"; } 2> /dev/null; load=; }
has_load_ended() { ! kill -0 "$load"; }
goes_on() { sleep 2 && touch "$notes/stop" && wait_for 120 has_load_ended && wait "$load"; }
# All stands still first, so that nobody sees a disk fail.
power_off() { # PID...
    [ $# = 0 ] || kill -STOP -- "$@"
    python3 -c "
import fcntl, os, struct, sys
for disk in sys.argv[1:]:
    fcntl.ioctl(os.open(disk, os.O_RDONLY), 0x8004587d, struct.pack('I', 2))  # EXT4_IOC_SHUTDOWN, XFS_IOC_GOINGDOWN" "${disks[@]}"
    [ $# = 0 ] || kill -9 -- "$@"
}
mount_disks() { for image in "${!disks[@]}"; do wait_for 60 umount "${disks[$image]}" && mount -o loop "$image" "${disks[$image]}" || return; done; }
server_pids() { for name in "${servers[@]}"; do cat "$D/$name"/*pid; echo; done; }
is_healthy() { "$cairn" health --cluster "$D"; }
judge() { timeout 300 python3 "$here/programs.py" judge "$M" "$notes" | tee -a "$work/verdicts"; return "${PIPESTATUS[0]}"; }

if [ -n "$LOCAL" ]; then
    new_disk local "$FS" "$M"
else
    few_shards 64 --chunk 3
    for name in "${servers[@]}"; do new_disk "$name" "$([[ $name = c* ]] && echo "$FS" || echo ext4)" "$D/$name/data" || break; done
fi
[ "$(findmnt -no SOURCE | grep -c /dev/loop)" -ge ${#disks[@]} ] || { echo "ok $test_name # skipped: no loop devices"; exit 0; }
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
