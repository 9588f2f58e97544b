#!/bin/bash
# Small files in bundles, on real daemons: packed, cooled, damaged, attacked and restored. TREES= names the real trees to use.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0214-bundles
broken=${broken/other_history|/}
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
few_shards 32 --meta 1 --chunk 3
sed -i '/^\[store\]/a stray_grace = 1ms\ninventory_every = 1s' "$D"/c?/chunkserver.conf
cluster_up
read -r -a trees <<< "${TREES:-/usr/include/linux $top/docs}"

chunk_files() { find "$D"/c*/data*/[0-9]*-* -type f "$@"; }
has_at_most() { [ "$(chunk_files | wc -l)" -le "$1" ]; }
is_whole() { drop_pages "$M/$1" && for tree in "${trees[@]}"; do timeout 600 diff -r --no-dereference "$tree" "$M/$1/${tree##*/}" || return; done; }
says() { "$cairn" "${@:2}" | grep -E "$1"; }
place_of() { "$cairn" file locate "$1" -o json | python3 -c 'import json, sys; print(json.load(sys.stdin)["copies"][0][sys.argv[1]])' "$2"; }
is_packed() { [ "$(place_of "$1" bundle_offset)" != None ]; }
small=$(find "${trees[@]}" -type f -size +0 -size -1025k | wc -l)
large=$(find "${trees[@]}" -type f -size +1024k | wc -l)
few=$((3 * large + 60 + small / 8))

mkdir "$M"/{put,mounted} && sync "$M"
check "cairn cp copies $small small files" timeout 600 "$cairn" cp -r "${trees[@]}" cairn:/put
check "into few files on the disks" has_at_most $((few + small / 4))
check "they read back" is_whole put
rm -r "$M/put" && purge_trash
check "and leave nothing behind" wait_for 60 has_at_most 0

cp -a "${trees[@]}" "$M/mounted" && sync -f "$M" && "$cairn" snapshot create "$M/mounted" s > /dev/null
check "a backup before" "$cairn" meta backup "$work/before"
"$cairn" config set pack_after 1s > /dev/null
check "files at rest are packed" wait_for 240 has_at_most $few
check "status counts them" wait_for 30 says '^packed +[0-9,]+ small files in [0-9]+ bundle' status
check "they read back" is_whole mounted
check "a cold rule" timeout 600 "$cairn" storage set "$M/mounted" --cold 2+1 --after 0 --wait
check "leaves nothing out" eval '! says "too small .[1-9]|due" storage get -r "$M/mounted"'
check "nothing differs from the snapshot" eval '! "$cairn" snapshot diff "$M/mounted" s | grep /mounted/.'
"$cairn" dev kill c2 > /dev/null
check "they read back with a server dead" is_whole mounted
check "so does the snapshot" is_whole mounted/.snap/s
"$cairn" dev start c2 > /dev/null
rm -r "$M/mounted/${trees[0]##*/}"
check "and the trash" eval 'timeout 300 "$cairn" trash restore "$M/mounted/${trees[0]##*/}" && is_whole mounted'
check "no file is damaged" eval 'wait_for 60 "$cairn" health && "$cairn" damage ls && "$cairn" fsck'

for name in victim intruder; do
    "$cairn" client add "of-$name" --only "/$name" --print-key > /dev/null 2>&1
    for file in packed {1..20}; do head -c 10000 /dev/urandom | tee "$work/$name.$file" > "$M/$name/$file"; done
done
sync -f "$M"
check "two exports are packed" wait_for 120 eval 'is_packed "$M/victim/packed" && is_packed "$M/intruder/packed"'
check "E39: a tenant cannot read or change another's bundle" "$build/tests/integration/security/hostile" "$D" bundles
purge_trash

bundle=$(place_of "$M/victim/5" chunk) offset=$(place_of "$M/victim/5" bundle_offset)
spoil() { dd if=/dev/urandom of="$1" bs=16 count=1 seek=$((($(stat -c %s "$1") - 21 * 12288 + offset + 5000) / 16)) conv=notrunc,fsync status=none; }
is_same() { drop_pages "$M/victim" && for file in "$@"; do cmp "$work/victim.$file" "$M/victim/$file" || return; done; }
spoil "$(chunk_files -name "$bundle" | head -1)"
check "a bad block is repaired" wait_for 60 eval '"$cairn" scrub --wait; grep repair.done "$D"/c?/log'
check "and all reads back" is_same packed {1..20}
for copy in $(chunk_files -name "$bundle"); do spoil "$copy"; done
"$cairn" scrub --wait > /dev/null 2>&1
check "E38: a lost block names only its file" eval '[ "$("$cairn" damage ls 2> /dev/null | grep -o "^/[^ ]*")" = /victim/5 ]'
check "which fails" eval '! is_same 5'
check "unlike its neighbours" is_same packed {1..4} {6..20}
rm "$M/victim/5" && purge_trash
check "the loss goes with the file" wait_for 120 eval '"$cairn" damage ls && ! says ^LOST health'

"$cairn" dev kill m1 > /dev/null && rm -rf "$D/m1/data"
check "E34: the restore from before" wait_for 30 "$cairn" meta restore "$work/before"/*.backup
check "finds all files" eval 'wait_for 60 timeout 10 ls "$M/mounted" && wait_for 100 all_copies && is_whole mounted && is_whole mounted/.snap/s'
check "the metadata is sound" "$cairn" fsck
