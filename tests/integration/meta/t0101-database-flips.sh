#!/bin/bash
# P4, P5, R31: bits flip, one at a time, in the pages that the running leader's database uses. No reply is wrong, no chunk is deleted,
# and a process rarely needs its supervisor. With one metaserver and with three. FLIPS= in all, SEED=.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0101-database-flips
flips=${FLIPS:-16} seed=${SEED:-$RANDOM}
head -c 9000 /dev/urandom > "$work/data"
chunks() { find "$D"/c?/data/2-* "$D"/c?/data/trash -type f | sort; }
same() { for file in "$M"/d/*; do [ ! -s "$file" ] || cmp "$work/data" "$file" || return 1; done; }

for metas in 1 3; do
    D=$work/cluster$metas
    few_shards 16 --meta $metas --chunk 2
    sed -i '$a [raft]\nelection = 200ms\nheartbeat = 40ms' "$D"/m?/metaserver.conf
    sed -i '$a [store]\ninventory_every = 1s' "$D"/c?/chunkserver.conf
    cluster_up
    "$cairn" config set trash_keep 0s --cluster "$D" > /dev/null
    mkdir "$M/d"
    for n in $(seq 50); do cp "$work/data" "$M/d/full-$n"; done
    sync "$M"/d/* && "$cairn" umount "$M"
    chunks > "$work/chunks"
    check "$metas: no reply is wrong" python3 "$here/flips.py" "$build/tests/integration/meta/names-client" "$cairn" "$D" \
        $((metas == 1 ? flips - flips / 4 : flips / 4)) "$seed"
    grep '^# flips' "$work/step.out"
    check "$metas: no chunk was deleted" diff "$work/chunks" <(chunks)
    check "$metas: none was called dead" eval '! grep inventory.dead "$D"/c?/log'
    check "$metas: the cluster is healthy" wait_for 60 "$cairn" health --cluster "$D"
    check "$metas: the metadata is sound" "$cairn" fsck --cluster "$D"
    "$cairn" mount "$D" "$M" 2> /dev/null
    check "$metas: the files are whole" eval 'same && [ "$(find "$M/d" -size +0 -type f | wc -l)" = 50 ]'
    check "$metas: no state has diverged" eval '! grep -E "$broken" "$D"/*/log'
    "$cairn" umount "$M"
    cluster_down
done
