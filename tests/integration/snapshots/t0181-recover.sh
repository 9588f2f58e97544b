#!/bin/bash
# D4, F7: the majority of the metaservers is lost, and the survivor was behind. The disks hold chunks of the lost history. After
# `cairn meta recover` none of them shows in a hole, and the files with newer or lost bytes are listed.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0181-recover
. "$here/snapshots.sh"
recover=("$cairn" meta recover --force-new-cluster m3 --yes-i-may-lose-data)
listed() { find "$M" -type f -newerct "$(grep -o '@[0-9.]*$' "$work/recover.out")" -printf '%P\n' | sort | xargs; }
is_written_later() { mark 1 "$M/written" && [ $SECONDS -gt $((behind_since + 4)) ]; } # than a lease: docs/internals/backup.md

few_shards 16 --meta 3 --chunk 3
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
cluster_up
check "m3 leads, so it has all that follows" wait_for 60 "$cairn" meta transfer m3
head -c 2M /dev/urandom > "$work/old" && cp "$work/old" "$work/new" && mark 1 "$work/new"
mkdir "$M/frozen"
for name in idle grown written purged frozen/file; do put "$work/old" "$M/$name"; done
check "a clone" eval 'cp "$M/idle" "$M/clone" && sync "$M/clone"'
mapfile -t deleted < <(copies_of purged && copies_of frozen/file)
check "m3 falls behind, while no session is open" eval '"$cairn" umount "$M" && "$cairn" dev kill m3'
check "a new mount" wait_for 60 "$cairn" mount "$D" "$M"
behind_since=$SECONDS

check "a file is overwritten" wait_for 30 is_written_later
check "a file grows by a chunk" mark 16385 "$M/grown"
check "the clone is copied on write, and grows" mark 600 "$M/clone"
check "a file is copied on write under a snapshot, which is removed" eval 'take frozen s && mark 1 "$M/frozen/file" && drop frozen s'
check "a file is purged" eval 'rm "$M/purged" && purge_trash && wait_for 60 are_gone "${deleted[@]}"'
"$cairn" umount "$M" > /dev/null
"$cairn" dev kill m1 m2 c1 c2 c3 > /dev/null
broken=${broken/other_history|/}

refuse "no recovery without the disks" 1 "Start its chunkserver" "${recover[@]}" --allow-silent
"$cairn" dev start c1 c2 > /dev/null
refuse "nor with a silent one" 1 "gone for ever: --allow-silent" "${recover[@]}"
check "unless that is allowed" eval '"${recover[@]}" --allow-silent > "$work/recover.out"'
check "it names the silent one" grep "^c3 at .* does not reply" "$work/recover.out"
check "and says what to do if it returns" grep "do this again" "$work/recover.out"
cluster_up
check "all shards serve" wait_for 60 all_copies

check "an unchanged file is equal" holds "$work/old" idle
for name in frozen/file written; do check "$name has its newer bytes" holds "$work/new" "$name"; done
check "these are listed, and those that have lost writes" equal "$(listed)" "clone frozen/file grown written"
doubtful() { find "$M" -type f -newerct "$(grep -oP "'\K@[0-9.]*" "$work/recover.out")" -printf '%P\n'; }
check "a second list has the files of the silent disk's shards" eval 'grep "may have old bytes: [1-9]" "$work/recover.out" && doubtful | grep -x written'
check "which are counted" grep "lost all later writes: 2$" "$work/recover.out"
refuse "the purged file is listed as damaged" 1 "^/purged " "$cairn" damage ls
for file in grown clone; do
    cp "$work/old" "$work/$file"
    for block in 700 16390; do check "$file grows again" mark $block {"$work","$M"}/"$file"; done
    check "its holes are zeros" holds "$work/$file" "$file"
done
check "deletes are held" says DELETES_HELD
check "until the operator has looked" "$cairn" meta restore --finish
check "the metadata is sound" "$cairn" fsck
