#!/bin/bash
# Erasure coding on real daemons: three servers with two disks each, and later six. FSX= names a program fsx, and FSX_OPS its operations.
# FILM= adds a real video.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0197-cold
broken=${broken/other_history|/}
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
few_shards 32 --meta 1 --chunk 3 --targets 2
sed -i '/^\[store\]/a stray_grace = 1ms\ninventory_every = 1s' "$D"/c?/chunkserver.conf
cluster_up

# A tree of sources, whose files cool in a bundle; an archive of more; a sparse image of ext4 with two chunks; bytes like a video's.
mkdir "$work"/{files,in_image} && cd "$work/files" || exit
cp -r "$top/common/ring" tree && tar -cf text -C "$top" client common metaserver && head -c 9000001 /dev/urandom > video &&
    cp -r video "$top/docs" "$work/in_image" && mkfs.ext4 -q -d "$work/in_image" image 18M > /dev/null &&
    dd if=video of=image bs=1M count=2 seek=64 conv=notrunc status=none && { [ -z "${FILM:-}" ] || cp "$FILM" film; } || exit
cd /
put() { mkdir "$M/$1" && cp -r "${@:2}" "$M/$1" && find "$M/$1" -type f -exec sync {} +; }
put_all() { put "$1" "$work"/files/*; }
cool() { timeout 120 "$cairn" storage set "$M/$1" --cold "$2" --after 0 --wait "${@:3}"; }
is_whole() { drop_pages "$M/$1" && timeout 100 diff -r "$work/files" "$M/$1"; }
says() { "$cairn" "${@:2}" | grep -E "$1"; }
is_cold() { says "1 of 1 chunks are cold, $2" storage get "$M/$1/video"; }
# The chunk files under the file's own number, and those of each bundle in which this test has seen it.
files_of() { # FILE FIND-OPTIONS...
    local inode
    inode=$(printf %x "$(stat -c %i "$1")")
    { echo "$inode"; "$cairn" file locate -o json "$1" | grep -oP '"chunk": "\K\w+'; } >> "$work/homes.$inode"
    sort -u "$work/homes.$inode" | while read -r home; do find "$D"/c*/data*/[0-9]*-* -type f -name "$home.*" "${@:2}"; done
}
has_files() { [ "$(files_of "$1" | wc -l)" = "$2" ]; }
takes_at_most() { echo "$(files_of "$1" -printf '%b\n' | paste -sd+ | sed 's/.*/(&) * 512 * 100/' | bc) <= $(stat -c %s "$1") * $2" | bc | grep 1; }
has_spare() { [ "$(status_value cold.spare_disks)" = "$1" ]; }
backup() { "$cairn" meta backup "$work/$1"; }

put_all a && put_all b
refuse "too few disks" 7 'needs 11 disks, but only 6' "$cairn" storage set "$M/a" --cold 8+3
refuse "also beside a change of replicas" 7 'needs 11 disks' "$cairn" storage set "$M/a" --replicas 1 --cold 8+3
check "which is not made" eval '"$cairn" stat "$M/a" | grep "Replicas: 2"'
refuse "a code that survives no server" 7 'does not survive the loss of a server' "$cairn" storage set "$M/a" --cold 4+1
check "a backup before" backup before
check "4+2 says what it gives" eval 'cool a 4+2 --compress | grep "any 2 disks, or of 1 of your 3 servers"'
check "the replicas go" wait_for 30 has_files "$M/a/video" 6
check "a video takes 1.55 times its size" takes_at_most "$M/a/video" 155
[ -z "${FILM:-}" ] || check "so does a real one" wait_for 30 takes_at_most "$M/a/film" 155
check "text about half of that" wait_for 30 takes_at_most "$M/a/text" 85
check "all reads back" is_whole a
check "status shows it" says 'survives the loss of 2 more disks' status
check "so do the settings" says "storage set 'cairn:/a' --cold 4\+2 .*--compress" config script
refuse "E14: no server can be spared" 7 'cold files with 4\+2 need 6 disks' "$cairn" server drain c1 --yes

# A disk goes as an operator takes it out. Its chunkserver goes on with the other.
edit_disks() { for disk in "${@:2}"; do sed -i "/^#\?${disk#*.} = /$1" "$D/${disk%.*}/chunkserver.conf" && kill -HUP "$(cat "$D/${disk%.*}/pid")"; done; }
is_heard() { says "/[0-9]+ servers up +$1/" status; }
without() { # DISK DISK
    local away=(edit_disks 's/^/#/' "$@") back=(edit_disks 's/^#//' "$@") status
    [ "${1%.*}" != "${2%.*}" ] || away=("$cairn" dev kill "${1%.*}") back=("$cairn" dev start "${1%.*}")
    "${away[@]}" && is_whole a
    status=$?
    "${back[@]}" && wait_for 30 has_spare 2 && wait_for 30 all_copies && return $status
}
disks=(c{1,2,3}.{1,2})
for ((i = 0; i < 6; i++)); do for ((j = i + 1; j < 6; j++)); do
    check "without ${disks[i]} and ${disks[j]}" without "${disks[i]}" "${disks[j]}"
done; done
mkdir "$work/hasty" && "$cairn" mount "$D" "$work/hasty" -o timeout=2 > /dev/null
"$cairn" dev kill c1 > /dev/null && edit_disks 's/^/#/' c2.1
check "with three away, health knows" wait_for 30 has_spare -1
refuse "a read fails" 1 'Input/output error|timed out' sh -c "timeout 60 cat '$work/hasty/a/video' > '$work/part'"
check "and has given no wrong byte" cmp -n "$(wc -c < "$work/part")" "$work/part" "$work/files/video"
edit_disks 's/^#//' c2.1 && "$cairn" dev start c1 > /dev/null
check "all is well when they return" eval 'wait_for 30 has_spare 2 && is_whole a && cmp "$work"/{files,hasty/a}/video'
"$cairn" umount "$work/hasty"

spoil() { dd if=/dev/urandom of="$1" bs=16 count=1 seek=$((($(stat -c %s "$1") - $2 * 4096 - 100) / 16)) conv=notrunc,fsync status=none; }
n=0 && for part in $(files_of "$M/a/video"); do spoil "$part" $((n += 3)); done
check "E7: each part has a bad block, and all reads back" is_whole a
is_repaired() { "$cairn" scrub --wait; [ "$(cat "$D"/c?/log | grep -c part.repaired)" = 6 ]; }
check "the scrub repairs the rest" wait_for 60 is_repaired

put lost "$work/files/video" && cool lost 4+2 > /dev/null 2>&1 && wait_for 30 has_files "$M/lost/video" 6
for part in $(files_of "$M/lost/video" -name '*.24[012]?????.*'); do spoil "$part" 100; done
block_of() { dd if="$1" bs=4096 skip="$2" count=1 iflag=direct status=none; }
check "a block that three parts have lost is an error" eval 'drop_pages "$M/lost" && ! block_of "$M/lost/video" 449'
check "its neighbour is not" cmp <(block_of "$M/lost/video" 448) <(block_of "$work/files/video" 448)
check "health says so" wait_for 60 says '^LOST' health
check "damage ls names the file" says lost/video damage ls
refuse "storage warm ends" 6 . "$cairn" storage warm --force "$M/lost" --wait
rm "$M/lost/video" && purge_trash
check "the loss goes with the file" wait_for 60 eval '! says ^LOST health'

# After that loss, a replica that a move has left behind stays until all files have been checked.
has_parts() { [ "$(files_of "$1" ! -path '*/2-*' | wc -l)" = "$2" ]; }
check "2+1" eval 'cool b 2+1 && is_cold b 2.1 && is_whole b'
check "from there to 4+2" eval 'cool b 4+2 && is_cold b 4.2 && wait_for 30 has_parts "$M/b/video" 6 && is_whole b'
check "one option keeps the others" says 'cold rule 4.2, compressed;' storage set "$M/b" --compress --wait
check "storage ls has the rules" says '^/b +2 +default +4.2, compressed +[0-9.]+ MiB' storage ls
check "storage get -r counts the small files, too" says '/b/tree: ([0-9.]+ KiB) of \1 is erasure-coded' storage get -r "$M/b/tree"
mkdir -p "$M"/own/{none,ruled} && for name in none ruled; do cp "$work/files/video" "$M/own/$name"; done && sync "$M"/own/*/video
check "directories with rules of their own" eval 'cool own/ruled 4+2 && cool own 4+2 && "$cairn" storage set "$M/own/none" --cold none --force --wait'
refuse "warm leaves one that would cool again" 6 '1 directory in it stays cold' "$cairn" storage warm --force "$M/own" --wait
check "but no other" eval 'is_cold own/ruled 4.2 && ! says cold storage get "$M/own/none/video"'
"$cairn" replicas set 3 "$M/own" > /dev/null
refuse "a code that survives less than the replicas" 7 'fewer disks than the replicas' "$cairn" storage set "$M/own" --cold 2+1
rm -r "$M/own" && purge_trash
"$cairn" snapshot create "$M/b" kept > /dev/null
check "a write into a cold chunk" eval 'cp "$work/files/video" "$work/changed" && for f in "$work/changed" "$M/b/video"; do echo new | dd of="$f" bs=1 seek=77777 conv=notrunc,fsync; done && drop_pages "$M/b" && cmp "$work/changed" "$M/b/video"'
check "leaves the snapshot" is_whole b/.snap/kept
cp "$work/files/video" "$M/b/video"
check "storage warm" eval 'timeout 60 "$cairn" storage warm --force "$M/b" --wait && ! says cold storage get "$M/b/text" && is_whole b && is_whole b/.snap/kept'
"$cairn" snapshot rm "$M/b" kept --yes > /dev/null
check "E20: its parts go" wait_for 60 has_files "$M/b/text" 2

# Programs read and write while servers come and go.
keep_busy() { while [ ! -e "$work/stop" ]; do is_whole a && cp "$work/files/video" "$M/b/video" && sync "$M/b/video" && sleep 0.5 || return; done; }
keep_busy > "$work/busy.out" 2>&1 & busy=$!
check "four servers join" eval 'for n in 4 5 6 7; do "$cairn" dev add-chunk || break; done && wait_for 30 is_heard 14'
put_all c
cool c 8+3 > "$work/cool.out" 2>&1 & cooling=$!
wait_for 30 says 'erasure-code /c' job ls
check "a backup during a cooling" backup during
check "8+3" eval 'wait $cooling && is_cold c 8.3 && is_whole c'
check "a server is retired" eval 'timeout 200 "$cairn" server retire c1 --yes && "$cairn" dev remove-chunk c1'
edit_disks 's/^/#/' c2.2
check "a dead disk is replaced" eval 'wait_for 30 is_heard 11 && timeout 200 "$cairn" disk drain c2.2 --wait --yes && "$cairn" disk remove c2.2'
touch "$work/stop"
check "no call has failed" wait $busy
check "the stripes are whole" eval 'wait_for 60 has_spare 2 && wait_for 60 all_copies && is_whole a && is_whole c'

if [ -n "${FSX:-}" ]; then
    mkdir "$M/fsx" "$work/second" && "$cairn" mount "$D" "$work/second" > /dev/null
    check "fsx on two mounts, with clones and snapshots, beside coolings" python3 "$here/cold_fsx.py" "$cairn" "$FSX" "${FSX_OPS:-5000}" "$M" "$work/second" "$work"
    sed 's/^/# /' "$work/step.out"
    "$cairn" umount "$work/second"
fi

check "a backup after" backup after
restore() {
    "$cairn" dev kill m1 && rm -rf "$D/m1/data" && wait_for 30 "$cairn" meta restore "$work/$1"/*.backup --allow-silent &&
        wait_for 60 timeout 10 ls "$M/a" && wait_for 100 all_copies
}
check "E11: the restore from before" eval 'restore before && is_whole a && is_whole b'
check "from during" eval 'restore during && is_whole a && is_whole c'
check "from after" eval 'restore after && is_whole a && is_whole b && is_whole c'
check "the metadata is sound" "$cairn" fsck
