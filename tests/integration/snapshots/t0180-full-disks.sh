#!/bin/bash
# F15: df does not count trash as free that a clone or a snapshot holds. F14: on full disks a write to a frozen chunk gets ENOSPC, and
# harms nothing. Health names the snapshots, and their removal makes room. F30, F31: shared blocks count as used, and an overwrite of one
# on a full disk gets ENOSPC. FS=ext4 leaves that out.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0180-full-disks
. "$here/snapshots.sh"
prepare --chunk 2
[ "$FS" = xfs ] && size=300M mkfs=(mkfs.xfs) || size=200M mkfs=(mkfs.ext4 -m 0 -b 4096)
for server in c1 c2; do
    mkdir "$D/$server/data" && truncate -s $size "$work/$server.img" && "${mkfs[@]}" -q "$work/$server.img" &&
        mount -o loop "$work/$server.img" "$D/$server/data" || { skip "small disks" "no loop devices"; exit 0; }
    disks+=("$D/$server/data")
done
cluster_up
free_mib() { df -BM --output=avail "$1" | tail -1 | tr -dc 0-9; }
taken_is() { local taken=$((at_first - $(free_mib "$M"))); echo "$taken MiB are taken"; test $taken "$@"; }
check "df knows the disks" wait_for 30 eval '[ "$(free_mib "$M")" -gt 120 ]'
at_first=$(free_mib "$M")
head -c 16M /dev/urandom > "$work/data"
mkdir "$M/d"
for name in source plain d/{held1,held2,held3,live}; do put "$work/data" "$M/$name"; done
echo small | tee "$M/d/cut" > "$M/d/removed"
check "a clone and a snapshot" eval 'cp "$M/source" "$M/clone" && take d oldest'
check "six files take 96 MiB" wait_for 30 taken_is -ge 90
rm "$M/source" "$M"/d/held? "$M/plain"
check "five are in the trash" wait_for 30 eval '[ "$(status_value trash.names)" = 5 ]'
check "df counts one of them as free" wait_for 30 taken_is -lt 90
check "and no other" taken_is -ge 74
mapfile -t before < <(chunks)
purge_trash
check "the purge deletes that one" wait_for 60 eval 'is_freed && [ "$(chunks | wc -l)" -le $((${#before[@]} - 2)) ]'
check "snapshot ls shows what the snapshot holds" wait_for 30 eval 'equal "$(ask "j[\"snapshots\"][0][\"held_bytes\"] >> 20" snapshot ls)" 96'

for disk in "${disks[@]}"; do sync -f "$disk" && fallocate -l $(($(free_mib "$disk") - 3))M "$disk/ballast"; done
check "health names the snapshots that hold space" wait_for 60 says "SNAPSHOTS_HOLD_SPACE.*/d"
refuse "a write to a frozen chunk gets ENOSPC" 1 "error writing.*No space left" dd if=/dev/zero of="$M/d/live" bs=4k count=1 conv=notrunc
for name in clone d/live d/.snap/oldest/{live,held1}; do check "$name is unharmed" holds "$work/data" "$name"; done
check "truncate works" truncate -s 2 "$M/d/cut"
check "unlink works" rm "$M/d/removed"
check "snapshot rm works" drop d oldest
check "then the write succeeds" wait_for 90 mark 0 "$work/data" "$M/d/live"
check "and is right" holds "$work/data" d/live
check "health names no snapshot" wait_for 30 eval '! says SNAPSHOTS_HOLD_SPACE'

if [ "$FS" = xfs ]; then
    rm "${disks[@]/%//ballast}"
    for n in 1 2 3 4 5 6; do check "snapshot $n, and a write" eval 'take d $n && cp "$work/data" "$work/old" && mark $n "$work/data" "$M/d/live"'; done
    mapfile -t copied < <(copies_of d/live | xargs ls -t | head -2)
    check "the copies have shared the blocks" shares_blocks "${copied[@]}"
    check "df counts each chunk whole" wait_for 30 eval '[ "$(free_mib "$M")" -lt $(($(free_mib "${disks[0]}") - 40)) ]'
    for disk in "${disks[@]}"; do sync -f "$disk" && { fallocate -l $(($(free_mib "$disk") - 3))M "$disk/ballast"; cat /dev/zero > "$disk/rest"; } 2> /dev/null; done
    check "the disks are full" wait_for 30 eval '[ "$(free_mib "$M")" = 0 ]'
    refuse "an overwrite of shared blocks gets ENOSPC" 1 "No space left" dd if=/dev/zero of="$M/d/live" bs=1M seek=4 count=8 conv=notrunc,fsync
    refuse "and so does a hole in one" 1 "No space left" fallocate --punch-hole -o 1000000 -l 100 "$M/d/live"
    check "a block of its own can be overwritten" mark 6 "$M/d/live"
    check "the file is unharmed" holds "$work/data" d/live
    check "and so is its snapshot" holds "$work/old" d/.snap/6/live
    check "no server has failed, or left a shard" eval '! grep -E "target\.failed|out_of_sync" "$D"/[cm]?/log && all_copies'
    rm "${disks[@]/%//ballast}" "${disks[@]/%//rest}"
    check "with space, the overwrite succeeds" wait_for 30 mark 1024 "$work/data" "$M/d/live"
    check "and is right" holds "$work/data" d/live
fi
nothing_is_left
