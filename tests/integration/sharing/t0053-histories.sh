#!/bin/bash
# Random histories of three mounts while leaders, chunkservers and mounts are killed, and mounts stand still (histories.py).
# HISTORIES=50: how many; SEED=1: the first. From seed 3 on, pauses last up to 40 s.
# CLUSTERS=5: how many clusters share the seeds, side by side. The default is one for each ten histories.
. "$(dirname "$0")/../../lib/integration.sh"
first=${SEED:-1} count=${HISTORIES:-2}
clusters=${CLUSTERS:-$(((count + 9) / 10))}
if [ "$clusters" -gt 1 ]; then
    parts=() code=0
    for ((n = 0; n < clusters; n++)); do
        from=$((count * n / clusters)) to=$((count * (n + 1) / clusters))
        CLUSTERS=1 SEED=$((first + from)) HISTORIES=$((to - from)) "$lib/own_network.sh" bash "$0" &
        parts+=($!)
    done
    for part in "${parts[@]}"; do wait "$part" || code=1; done
    exit $code
fi
begin t0053-histories
cluster_up --meta 3 --chunk 3
mounts=("$M" "$work/second" "$work/third")
trap 'finish_code=$?; pkill -CONT -f "^cairn-mount .*$work/"; umount -l "${mounts[1]}" "${mounts[2]}" 2> /dev/null; (exit $finish_code); finish' EXIT
for mount in "${mounts[@]:1}"; do mkdir "$mount"; check "another mount" "$cairn" mount "$D" "$mount"; done
for seed in $(seq "$first" $((first + count - 1))); do
    timeout 400 python3 "$here/histories.py" "$cairn" "$D" "$seed" "${mounts[@]}" > "$work/history" 2>&1 && ok "history $seed" || {
        tail -15 "$work/history" | sed 's/^/# /'; not_ok "history $seed"; break; }
    tail -1 "$work/history"
done
