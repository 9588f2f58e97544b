#!/bin/bash
# P8, S35: a file with very many chunks is truncated, written again and removed, while other calls go on.
# Its chunks are in the metadata alone. CHUNKS=20000000 LIMIT=1 for the long form: no other call takes LIMIT seconds.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0127-huge-file
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
chunks=${CHUNKS:-200000} chunk_mib=64
few_shards 16 --chunk 2
cluster_up
are_deleted() { [ "$(status_value deletes_pending)" = "$1" ]; }
is_deleting() { [ "$(status_value deletes_pending)" -lt "$1" ]; }
reads() { dd if="$M/huge" bs=1M skip=$(($1 * chunk_mib)) count=1 status=none | cmp - "$2"; } # CHUNK FILE
head -c 1M /dev/urandom > "$work/new"
head -c 1M /dev/zero > "$work/zeros"

check "deletes are held, so that they can be counted" "$cairn" config set hold_deletes 1
check "a file with $chunks chunks" "$build/tests/integration/security/hostile" "$D" huge "$chunks"
mkdir "$M/other"
python3 "$lib/longest_call.py" "$M/other" "$work/stop" "$work/count" > "$work/calls.out" 2>&1 &
calls=$!
wait_for 60 test -s "$work/count"

far=$((chunks / 2 + 50000))
check "it loses its second half, and grows again" sh -c "truncate -s $((chunks / 2 * chunk_mib))M '$M/huge' && truncate -s $((chunks * chunk_mib))M '$M/huge'"
check "a write into that half is committed" dd if="$work/new" of="$M/huge" bs=1M seek=$((far * chunk_mib)) conv=notrunc # an fsync would miss the other chunks
check "the rest of it is a hole" reads $((chunks - 1)) "$work/zeros"
check "the chunks of that half are deleted" wait_for 3000 are_deleted $((chunks - chunks / 2))
drop_pages "$M"
check "but not the new one" reads $far "$work/new"
check "the file is removed and purged" eval 'rm "$M/huge" && purge_trash'
check "all its chunks are deleted" wait_for 3000 are_deleted $((chunks + 1))
check "the chunkservers begin" eval '"$cairn" config set hold_deletes 0 && wait_for 60 is_deleting $((chunks - 10000))'
touch "$work/stop"
check "no other call has failed, or waited long" wait $calls
sed 's/^/# /' "$work/calls.out"
check "the metadata is sound" "$cairn" fsck
