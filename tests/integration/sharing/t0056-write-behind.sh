#!/bin/bash
# A mount answers before the leader knows (docs/internals/coherence.md, "Metadata write-behind"). The other mount sees all of it all the same.
# What is left when the mount is killed, or when everything loses its power, is the beginning of its work, with all that was there at
# the last fsync. With -o sync_metadata that is all that was answered. ROUNDS=50 for the long form, KINDS="leader mount power waits"
# for some of it.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0056-write-behind
second=$work/second
mkdir "$second"
trap 'finish_code=$?; umount -l "$second" 2> /dev/null; (exit $finish_code); finish' EXIT
python3 "$here/write_behind.py" make "$work/tree" "${FILES:-600}"
tar cf "$work/tree.tar" -C "$work" tree
moment() { sleep "0.$((RANDOM % 10))$((RANDOM % 10))"; }

round_leader() {
    (moment; "$cairn" dev kill --dir "$D" leader; sleep 1; "$cairn" dev start --dir "$D" all) > "$work/kill.out" 2>&1 & local killer=$!
    check "a tree is unpacked while the leader is killed" tar xf "$work/tree.tar" -C "$M"
    wait $killer
    check "the other mount sees all of it at once" python3 "$here/write_behind.py" same "$work/tree" "$second/tree"
    check "it is removed by the other one" rm -r "$second/tree"
    check "and the first one knows" test ! -e "$M/tree"
}

# left KIND COMMAND...: the command ends everything in the middle of the work; what is there then?
left() {
    local kind=$1; shift
    mkdir "$M/part" && sync "$M"
    python3 "$here/write_behind.py" unpack "$work/tree.tar" "$M/part" "$work/synced" "$kind" 2> "$work/unpack.out" & local unpack=$!
    moment
    "$@" > "$work/kill.out" 2>&1
    wait $unpack
    umount -l "$M" 2> /dev/null
    cluster_up
    check "a prefix is left ($kind)" python3 "$here/write_behind.py" prefix "$work/tree.tar" "$M/part" "$work/synced"
    sed 's/^/# /' "$work/step.out"
    check "it can be removed" rm -r "$M/part"
}
round_mount() { left mount "$cairn" dev kill --dir "$D" mount; }
round_power() { left power cut_power; }
round_waits() {
    check "a mount whose changes wait" bash -c "'$cairn' umount '$M' && '$cairn' mount '$D' '$M' -o sync_metadata"
    left waits cut_power
}

own_disk || { skip "power cuts" "no loop devices"; KINDS="leader mount"; }
cluster_up --meta 3 --chunk 2
check "a second mount" "$cairn" mount "$D" "$second"
check "each sees at once what the other one changes" python3 "$here/write_behind.py" turns "$M" "$second"
for kind in ${KINDS:-leader mount power waits}; do
    [[ $kind = @(power|waits) ]] && mountpoint -q "$second" && check "the second mount ends" "$cairn" umount "$second"
    for round in $(seq "${ROUNDS:-2}"); do round_$kind; done
done
check "the metadata is in order" timeout 60 "$cairn" fsck --cluster "$D"
check "cluster stops" cluster_down
