#!/bin/bash
# The last release has cooled large, small, sparse, cloned and truncated files, and a snapshot has them. After the upgrade they move into
# singles under a reader. A backup from before the upgrade then restores, although none of the parts that it names is left.
# So does one from before the last release has cooled its files.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0241-cold-upgrade
last=${CAIRN_LAST:-$work/last}
[ -x "$last/tools/cairn" ] || "$lib/last_release.sh" "$last" > /dev/null || { not_ok "the last release is built"; exit 1; }
old=$last/tools/cairn new=$cairn
. "$here/rolling.sh"
broken=${broken/other_history|/} # the restore causes it
export CAIRN_CLUSTER=$D CAIRN_DEV=$D

fill() { # DIRECTORY
    mkdir "$1" && head -c 70M /dev/urandom > "$1/large" && head -c 5M /dev/urandom > "$1/cut" &&
        dd if=/dev/urandom of="$1/sparse" bs=1M count=2 seek=30 status=none &&
        for n in $(seq 20); do head -c 30000 /dev/urandom > "$1/small.$n"; done && sync "$1"/*
}
written() { for pid in $(pgrep -f "cairn-chunkserver.*$D"); do grep -oP '^wchar: \K.*' "/proc/$pid/io"; done | awk '{ sum += $1 } END { printf "%.0f\n", sum }'; }
cool() { # TOOL DIRECTORY; prints the bytes that the chunkservers write and send
    local before
    before=$(written)
    timeout 100 "$1" storage set "$2" --cold 2+1 --after 0 --force --wait >&2 && echo $(($(written) - before))
}
sums() { (cd "$M/archive" && md5sum ./* .snap/night/*); }
is_unchanged() { sums | diff "$work/sums" -; }
# The name of a part ends with its generation, which is 0 for a bundle.
old_parts() { find "$D"/c?/data -path '*/18-*/*' -not -path '*/trash/*' -type f -not -name '*.0'; }
restore() {
    "$cairn" umount "$M" || return
    for meta in "$D"/m[0-9]*; do "$cairn" dev kill "${meta##*/}" && rm -r "$meta/data" || return; done
    "$new" meta restore "$D"/backup/*.backup || return
    [ "$cairn" = "$new" ] || "$old" dev kill all || return
    "$new" dev up --dir "$D" --mount "$M"
}
has_no_old_parts() { [ -z "$(old_parts)" ]; }

cairn=$old
few_shards 64 --chunk 3
cluster_up
check "files" fill "$M/archive"
check "a clone" "$old" cp cairn:/archive/large cairn:/archive/clone
check "the last release cools them" eval 'old_bytes=$(cool "$old" "$M/archive")'
check "a snapshot has more of one than its file" eval '"$old" snapshot create "$M/archive" night && truncate -s 2M "$M/archive/cut"'
sums > "$work/sums"
check "parts have the ids of their chunks" test -n "$(old_parts)"
check "a backup" "$old" meta backup "$D/backup"

check "the servers are upgraded" roll "$new" "${servers[@]}"
check "the old mount reads all" is_unchanged
"$old" umount "$M"
cairn=$new
check "the mount is upgraded" "$new" dev start --dir "$D" mount
(while [ ! -e "$work/stop" ]; do echo 1 > /proc/sys/vm/drop_caches; is_unchanged || exit; done) &
reader=$!
check "the upgrade is finished" wait_for 30 "$new" upgrade finish --yes
check "all chunks move into singles" wait_for 90 has_no_old_parts
touch "$work/stop"
check "a reader has noticed nothing" wait $reader
check "the same files again" fill "$M/later"
check "this release cools them" eval 'new_bytes=$(cool "$new" "$M/later")'
echo "# cooling has written $old_bytes bytes with the last release, and $new_bytes with this one"
check "with at most a tenth more bytes" test $((new_bytes > 0 && new_bytes * 10 <= old_bytes * 11)) = 1
check "the metadata is sound" "$new" fsck

check "the backup from before the upgrade is restored" restore
check "with all files, and the snapshot" is_unchanged
check "no file is damaged" "$new" damage ls
check "R29: older mounts stay out" says 'Clients older than' "$new" upgrade
check "that metadata is sound" "$new" fsck

cluster_down
rm -r "$D"
cairn=$old
few_shards 64 --chunk 3
cluster_up
check "E11: the last release has warm files" eval 'fill "$M/archive" && "$old" snapshot create "$M/archive" night'
sums > "$work/sums"
check "and their backup" "$old" meta backup "$D/backup"
check "it cools them" cool "$old" "$M/archive"
check "and deletes the replicas" wait_for 60 sh -c "'$old' status -o json | grep -q '\"deletes_pending\": 0'"
check "this release restores that backup" restore
cairn=$new
check "with all files" is_unchanged
check "and none is damaged" "$new" damage ls
