#!/bin/bash
# P8, S35: files with very many chunks are truncated, written again and removed, while other calls go on.
# Their chunks are in the metadata alone. The long form is CHUNKS=1000000. On an idle machine add REMOVAL_LIMIT=1: while
# that file is removed, no other call takes a second.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0127-huge-file
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
chunk_mib=64
few_shards 16 --chunk 2
cluster_up
are_deleted() { [ "$(status_value deletes_pending)" = "$1" ]; }
is_deleting() { [ "$(status_value deletes_pending)" -lt "$1" ]; }
reads() { dd if="$M/huge" bs=1M skip=$(($1 * chunk_mib)) count=1 iflag=direct status=none | cmp - "$2"; } # CHUNK FILE
make_huge() { check "a file with $1 chunks" "$build/tests/integration/security/hostile" "$D" huge "$1"; }
begin_calls() { # LIMIT-SECONDS
    rm -f "$work/stop" "$work/count"
    LIMIT=$1 python3 "$lib/longest_call.py" "$M/other" "$work/stop" "$work/count" > "$work/calls.out" 2>&1 &
    calls=$!
    wait_for 60 test -s "$work/count"
}
end_calls() { # WHEN
    touch "$work/stop"
    check "no other call has failed, or waited long, $1" wait $calls
    sed 's/^/# /' "$work/calls.out"
}
head -c 1M /dev/urandom > "$work/new"
head -c 1M /dev/zero > "$work/zeros"
mkdir "$M/other"
check "deletes are held, so that they can be counted" "$cairn" config set hold_deletes 1

chunks=200000 far=150000
make_huge $chunks
begin_calls 8
check "it loses its second half, and grows again" sh -c "truncate -s $((chunks / 2 * chunk_mib))M '$M/huge' && truncate -s $((chunks * chunk_mib))M '$M/huge'"
check "a write into that half is committed" dd if="$work/new" of="$M/huge" bs=1M seek=$((far * chunk_mib)) conv=notrunc # an fsync would miss the other chunks
check "the rest of it is a hole" reads $((chunks - 1)) "$work/zeros"
check "the chunks of that half are deleted" wait_for 300 are_deleted $((chunks / 2))
check "but not the new one" reads $far "$work/new"
check "dropped chunks do not count as beyond the end" sh -c "truncate -s 0 '$M/huge' && fallocate -n -o ${chunk_mib}M -l 4096 '$M/huge'"
check "the file is removed and purged" eval 'rm "$M/huge" && purge_trash'
deleted=$((chunks + 2))
check "all its chunks are deleted" wait_for 300 are_deleted $deleted
end_calls "during the truncates"

# A mount removes a file beyond 64 TiB, but does not open it.
chunks=${CHUNKS:-100000}
make_huge "$chunks"
begin_calls "${REMOVAL_LIMIT:-8}"
check "this one is removed and purged as a whole" eval 'rm "$M/huge" && purge_trash'
deleted=$((deleted + chunks))
check "its chunks are deleted, too" wait_for $((300 + chunks / 10000)) are_deleted $deleted
check "the chunkservers begin" eval '"$cairn" config set hold_deletes 0 && wait_for 60 is_deleting $((deleted - 10000))'
end_calls "during the removal"
check "the metadata is sound" "$cairn" fsck
