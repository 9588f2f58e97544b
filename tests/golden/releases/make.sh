#!/bin/bash
# Makes VERSION.tar.xz: the data directories of a small cluster of this release, a backup, and the list of its files.
# t0083 and t0261 try each of them, so never make one again after its release. The key in it protects nothing.
# It also writes ../released-levels.txt, for tests/lint/levels.
# usage: CAIRN_BUILD=... tests/lib/own_network.sh tests/golden/releases/make.sh
. "$(dirname "$0")/../../lib/integration.sh"
begin release
grep -qxF "# sources $(cd "$top" && python3 "$lib/pool_inputs.py")" "$top/tests/parts/release-times.txt" ||
    { not_ok "./check.sh release has passed with exactly these sources, in one run"; exit 1; }
# A journal grows with its file system, and its checksums do not compress.
own_disk || { not_ok "a loop device"; exit 1; }
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
version=$("$cairn" --version | grep -oE '[0-9]+\.[0-9]+\.[0-9]+' | head -1)

cool() { timeout 60 "$cairn" storage set "$M/cold/$1" --cold 2+1 --after 0 --force --wait "${@:2}"; } # DIRECTORY OPTION...
is_packed() { "$cairn" file locate "$1" -o json | grep -E '"bundle_offset": ?[0-9]'; }
has_no_replicas() { [ -z "$(find "$D"/c?/data/[0-9]*-* -name "$(printf %x "$(stat -c %i "$1")").*")" ]; }
rewrite() { cp -p "$1" "$work/same" && dd if="$work/same" of="$1" conv=notrunc,fsync && touch -r "$work/same" "$1"; } # the listing stays true

few_shards 16 --chunk 5
sed -i '/^\[node\]/a class = ssd' "$D"/c[45]/chunkserver.conf
cluster_up
check "everything that a file system can hold" env LEVELS=20 python3 "$lib/everything.py" "$M/tree" 30
mkdir "$M/three"
echo three > "$M/three/file"
check "another number of replicas, by a job" "$cairn" replicas set -r --wait 3 "$M/three"
check "a client with an export" "$cairn" client add web --only /export
check "one with a limit and a user" "$cairn" client add gateway --only /shared --space 1G --as 1000:1000
check "one that watches names" "$cairn" client add page --watch --names
check "one for volumes" "$cairn" client add k8s --only /k8s --volumes
check "one for a standby" "$cairn" client add site-b --mirror
check "an audit log" "$cairn" config set audit_size 16MiB
check "limits for users and a group" sh -c "'$cairn' quota set --user default --size 1G && '$cairn' quota set --user 1501 --size 1M --mail ann@example.org &&
    '$cairn' quota set --group 1502 --files 100"
check "a policy" "$cairn" config set scrub_every 7d
check "one with a spelling of level 8" "$cairn" config set pack_after 2w
refuse "a refusal for the audit log" 7 'needs 11 disks' "$cairn" storage set "$M/three" --cold 8+3
mkdir -p "$M/limited/scratch" "$M/removed"
echo linked > "$M/limited/file"
ln "$M/limited/file" "$M/limited/link"
echo restorable > "$M/removed/file"
check "quotas" sh -c "'$cairn' quota set '$M/limited' --size 1M --files 100 && '$cairn' quota set '$M/removed' --size 2M"
check "a directory without a trash" "$cairn" trash off "$M/limited/scratch"
check "a tree with a quota in the trash" sh -c "rm -r '$M/removed' && sync '$M'"
mkdir "$M/kept" "$M/scheduled"
yes shared | head -c 2M > "$M/kept/source"
for name in clone thawed removed; do check "a clone" "$cairn" cp cairn:/kept/source "cairn:/kept/$name"; done
python3 "$lib/tree.py" "$M/kept" > "$D/snapshot"
check "a snapshot" "$cairn" snapshot create "$M/kept" first
check "a schedule" "$cairn" snapshot schedule "$M/scheduled" --weekly 2 --monthly 3
check "a hold" "$cairn" snapshot hold "$M/kept"
check "a thaw, and saved rows" sh -c "cd '$M/kept' && echo more >> thawed && rm removed && sync thawed ."
mkdir -p "$M/fast" "$M/cold"/{plain/exempt,packed}
echo moved > "$M/fast/moved"
check "a class of disks, by a job" "$cairn" storage set "$M/fast" --disks ssd -r --wait
for name in plain/{file,thawed,exempt/file} packed/file; do yes "$name is at rest" | head -c 1500001 > "$M/cold/$name"; done
sync "$M"/cold/*/file "$M"/cold/plain/{thawed,exempt/file}
check "a directory that does not cool" "$cairn" storage set "$M/cold/plain/exempt" --cold none
check "a cold rule, and its parts" cool plain
mkdir "$work/small" && for n in $(seq 30); do yes "$n is small" | head -c $((n * 700)) > "$work/small/$n"; done
check "a bundle by cairn cp" eval '"$cairn" cp -r "$work/small" cairn:/bundled && is_packed "$M/bundled/7"'
check "a cold bundle by the reconciler" eval 'cp -r "$work/small" "$M/cold/small" && sync "$M"/cold/small/* && cool small && is_packed "$M/cold/small/7"'
for node in m1 m2 m3; do check "a checkpoint of $node" "$cairn" meta checkpoint --node $node; done
# These are in the log only.
check "another snapshot" "$cairn" snapshot create "$M/kept" second
check "a put, a clone and a thaw" sh -c "cd '$M/kept' && '$cairn' cp '$D/snapshot' cairn:/kept/put && cp source late && echo more >> source && sync source"
check "a file is put back" "$cairn" snapshot restore "$M/kept/removed" first --yes
check "a sweep" "$cairn" snapshot rm "$M/kept" second --yes
check "parts that are encoded again, with compression" eval 'cool packed && cool packed --compress'
mkdir "$M/cold/ends"
for name in cut short; do yes "$name is at rest" | head -c 1500001 > "$M/cold/ends/$name"; done
check "a short last chunk" eval 'truncate -s 64M "$M/cold/ends/short" && echo end >> "$M/cold/ends/short" && sync "$M"/cold/ends/*'
check "a rule with a rate" cool ends --bwlimit 50M
check "a copy by the reconciler" eval 'truncate -s 1100000 "$M/cold/ends/cut" && cool ends'
check "a clone and a thaw of cold chunks" sh -c "cd '$M/cold/plain' && '$cairn' cp cairn:/cold/plain/file cairn:/cold/clone && echo more >> thawed && sync thawed"
for name in plain packed; do check "the replicas of $name are gone" wait_for 60 has_no_replicas "$M/cold/$name/file"; done
check "a write to a packed file, and a removal" sh -c "cd '$M/bundled' && echo more >> 3 && rm 4 && sync 3 ."
echo new > "$M/fast/new"
check "a new mount" sh -c "'$cairn' umount '$M' && '$cairn' mount '$D' '$M'"
check "takes an old directory" sh -c "cd '$M/three' && for n in \$(seq 50); do echo \$n > new\$n; done"
mv "$M/three/file" "$M/three/renamed"
check "a rename into a quota" mv "$M/three/new50" "$M/limited/moved"
echo later > "$M/later"
echo gone > "$M/gone"
sync "$M/gone"
rm "$M/gone"
sync "$M"
python3 "$lib/tree.py" "$M" > "$D/listing"
check "a commit that stays in the journals" eval 'rewrite "$M/later" && "$cairn" umount "$M" && "$cairn" dev kill c{1..5}'
check "all stops" cluster_down
tar -C "$D" -cSf "$work/all.tar" key listing snapshot m{1,2,3}/data c{1..5}/data
cluster_up
check "a backup" "$cairn" meta backup "$work/backup"
tar -C "$work" -rf "$work/all.tar" backup
[ $failed_steps -eq 0 ] && xz -9 < "$work/all.tar" > "$top/tests/golden/releases/$version.tar.xz" && "$top/tests/lint/levels" --rewrite
