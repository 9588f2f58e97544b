#!/bin/bash
# F4, F5, F16: a chunk that only a clone or a snapshot has outlives its purged file, inventories, a drain and a change of replicas.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0171-shared-chunks
. "$here/snapshots.sh"
start --chunk 2
head -c 2M /dev/urandom > "$work/data"
mkdir "$M/d" "$M/moving"
for name in source dead d/{removed,copied} moving/{1..8}; do put "$work/data" "$M/$name"; done
all_hold() { local name; for name in clone twin d/.snap/s/{removed,copied} "$@"; do holds "$work/data" "$name" || return; done; }
has_two_rounds() { [ "$(grep -c inventory.dead "$D/$1/log")" -ge $(($2 + 2)) ]; }
has_no_job() { equal "$(ask "sum(job['state'] in ('running', 'paused') for job in j)" job ls)" 0; }

check "two clones" eval 'cp "$M/source" "$M/clone" && cp "$M/source" "$M/twin" && sync "$M"/{clone,twin} && ! copies_of clone && ! copies_of twin'
check "a snapshot, and a copy-on-write" eval 'take d s && mark 0 "$M/d/copied"'

# An inventory logs a line only if it finds a dead chunk. So one deleted chunk is put back.
mapfile -t dead < <(copies_of dead)
tar cPf "$work/dead.tar" "${dead[@]}"
rm "$M"/{source,d/removed,dead} && purge_trash
check "the purged files are deleted" wait_for 60 eval 'are_gone "${dead[@]}" && is_freed'
cluster_down
tar xPf "$work/dead.tar" && rm -r "$D"/c?/data/index
sed -i '$a [store]\nstray_grace = 1ms\ninventory_every = 1s' "$D"/c?/chunkserver.conf
planted=${dead[0]##*/}
cluster_up
for server in c1 c2; do
    check "$server runs two inventories" wait_for 60 has_two_rounds $server "$(grep -c inventory.dead "$D/$server/log")"
    check "they call no other chunk dead" equal "$(grep inventory.dead "$D/$server/log" | tail -2 | grep -c ' dead=1 ')" 2
done
check "clones and snapshot are equal" all_hold

check "two servers are added" eval '"$cairn" dev add-chunk && "$cairn" dev add-chunk'
check "one is drained" timeout 300 "$cairn" server drain c1 --wait --yes
check "all is equal after the drain" all_hold
check "one clone gets 3 replicas" timeout 300 "$cairn" replicas set 3 "$M/clone" --wait
check "in chunks of its own" equal "$(copies_of clone | grep -c /data/3-)" 3
check "all is equal after that" all_hold

"$cairn" config set background_bandwidth 2MiB > /dev/null
check "all files are to get 3 replicas" "$cairn" replicas set 3 cairn:/ -r
snapshots_beside_job() {
    local end=$((SECONDS + 200 * slowness))
    for ((taken = 0; SECONDS < end; taken++)); do
        [ $taken -lt 10 ] || ! has_no_job || return 0
        take moving "s$taken" || return
    done
    return 1
}
check "the job ends, although snapshots never stop" snapshots_beside_job
check "it has moved the files" equal "$(for name in twin moving/{1..8}; do copies_of "$name"; done | grep -c /data/3-)" 27
check "its old chunks are deleted" wait_for 60 is_freed
cluster_down
cluster_up
check "the snapshots keep the table that no file has" all_hold moving/{1..8} moving/.snap/s{0,5,9}/{1,8}
nothing_is_left
