#!/bin/bash
# P1, P4, H1 to H5: everything stops, one copy of each shard is spoilt, the servers start in random order (spoilt_disks.py). No
# fsynced byte is lost, no read returns old bytes, health names the disk. ROUNDS=100 for the long form; SEED= repeats it.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0057-spoilt-disks
ROUNDS=${ROUNDS:-6} SEED=${SEED:-$RANDOM}
lanes=$((ROUNDS >= 20 ? 4 : 2))
for lane in $(seq $lanes); do
    "$lib/own_network.sh" python3 "$here/spoilt_disks.py" "$cairn" "$work/lane$lane" $((2 + lane % 2)) $((SEED + 2 * lane)) \
        $(((ROUNDS + lanes - 1) / lanes)) > "$work/lane$lane.out" 2>&1 &
    pids[lane]=$!
done
for lane in $(seq $lanes); do
    name="$((2 + lane % 2)) replicas, lane $lane (SEED=$SEED)"
    if wait "${pids[lane]}"; then ok "$name"; else
        tail -25 "$work/lane$lane.out" | sed 's/^/# /'
        not_ok "$name"
    fi
done
sed -n 's/^# round [0-9]*: //p' "$work"/lane*.out | sort | uniq -c | sed 's/^/# /'
