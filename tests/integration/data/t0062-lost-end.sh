#!/bin/bash
# D8: a line is appended to a synced log and closed, and the disks lose it. It is EIO, never zeros: also after the next append,
# for copiers, and with another number of replicas. A truncate ends the loss.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0062-lost-end
cluster_up --meta 1 --chunk 2 --replicas 1
seq 2000 > "$work/synced"
cp "$work/synced" "$M/log" && sync "$M/log"
# What a power cut leaves: the chunk file of before the append, and no index.
cluster_down
chunk=$(find "$D"/c?/data -type f -size +8k -regex '.*/data/[0-9a-f]-[0-9a-f]*/.*')
check "the log has one chunk file" cp "$chunk" "$work/chunk"
cluster_up
echo "never synced" >> "$M/log"
truncate -s 1M "$M/log"
# Another file loses its only chunk, which lies between holes.
echo data | dd of="$M/thin" bs=1M seek=100 conv=fsync status=none
truncate -s 200M "$M/thin" "$work/holes" && touch -r "$M/thin" "$work/holes"
cluster_down
find "$D"/c?/data -type f -size +8k -regex '.*/data/[0-9a-f]-[0-9a-f]*/.*' ! -path "$chunk" -delete
cp "$work/chunk" "$chunk" && rm -r "${chunk%/*/*}/index"
cluster_up

refuse "the lost line is an error" 1 "Input/output error" cat "$M/log"
check "the synced pages are there" cmp -n 8192 "$work/synced" "$M/log"
refuse "the next append is refused" 1 "Input/output error" dd if="$work/synced" of="$M/log" oflag=append conv=notrunc
refuse "cp takes it for no hole" 1 "Input/output error" cp --sparse=always "$M/log" "$work/copy"
refuse "nor does cairn cp" 6 "chunk is missing" "$cairn" cp --cluster "$D" cairn:/log "$work/copy2"
# A disk that has kept its index knows of the chunk, and marks it as damaged.
refuse "nor does --checksum" 6 "chunk is missing|checksum mismatch" "$cairn" cp --checksum --cluster "$D" cairn:/thin "$work/holes"
check "the log gets another replica" timeout 60 "$cairn" replicas set 2 "$M/log" --wait
refuse "the line is still an error" 1 "chunk is missing" "$cairn" cat --cluster "$D" cairn:/log
truncate -r "$work/synced" "$M/log"
echo more | tee -a "$work/synced" >> "$M/log"
check "after a truncate the log goes on" cmp "$work/synced" "$M/log"
