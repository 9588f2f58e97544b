#!/bin/bash
# A full disk under the chunkservers: ENOSPC to the writer, a drain is refused with its arithmetic, delete works, and
# writing recovers. One full disk of four refuses neither new files nor what is written over the old ones.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0008-full-disk
disk=$work/disk.img directory=$work/disk
second=$work/second
trap 'code=$?; "$cairn" umount --force "$second" > /dev/null 2>&1; "$cairn" dev down --dir "$D" > /dev/null 2>&1; for i in 1 2 3 4; do umount -l "$directory$i" 2> /dev/null; done; (exit $code); finish' EXIT
cluster_up
export CAIRN_CLUSTER=$D
echo start > "$M/start" && sync "$M/start" # the move to another disk counts as a power cut
for i in 1 2 3 4; do
    "$cairn" dev kill --dir "$D" c$i > /dev/null
    truncate -s 200M "$disk$i"; mkdir -p "$directory$i"
    mkfs.ext4 -q -m 0 "$disk$i" && mount -o loop "$disk$i" "$directory$i" || { echo "ok $test_name # skipped: no loop devices"; exit 0; }
    cp -a "$D/c$i/data/." "$directory$i/" && rmdir "$directory$i/lost+found" 2> /dev/null
    rm -rf "$D/c$i/data" && ln -s "$directory$i" "$D/c$i/data"
done
"$cairn" dev start --dir "$D" all > "$work/start.out" 2>&1 || { sed 's/^/# /' "$work/start.out"; not_ok "chunkservers start on small disks"; }
check "in sync on the small disks" wait_for 60 all_copies
python3 - "$M" > "$work/fill.out" 2>&1 <<'P'
import errno, os, sys
data = os.urandom(1 << 20)
for n in range(1000):
    try:
        fd = os.open(f'{sys.argv[1]}/fill{n}', os.O_CREAT | os.O_WRONLY)
        for i in range(8): os.write(fd, data)
        os.fsync(fd); os.close(fd)
    except OSError as e:
        print(errno.errorcode[e.errno], n); break
P
check "the writer gets ENOSPC" grep -q ENOSPC "$work/fill.out"
no_room() {
    "$cairn" server drain c1 --dry-run > "$work/told" 2>&1
    [ $? -eq 7 ] && grep -q '✗ space .*needs .*, but the other disks have only ' "$work/told"
}
check "the others have no room for what c1 holds" wait_for 20 no_room
refuse "so it is not drained" 7 "refused: c1 cannot be drained" "$cairn" server drain c1
check "reading goes on" grep -q start "$M/start"
check "delete works" bash -c "rm -f '$M'/fill*"
writes() { head -c 4M /dev/urandom > "$M/again" && sync "$M/again"; }
check "writing recovers by itself" wait_for 60 writes
rm "$M/again"
"$cairn" trash purge "$M" --yes > /dev/null # or it would make room when the disks are to be full
# What was deleted comes back by and by, so this is done again until it is enough.
fill_disks() {
    local i ballast left
    for i in 1 2 3 4; do
        ballast=$directory$i/somebody-elses
        touch "$ballast"
        left=$(($(df -B1 --output=avail "$directory$i" | tail -1) - (1 << 20)))
        [ $left -le 0 ] || fallocate -o "$(stat -c %s "$ballast")" -l $left "$ballast"
    done
}
refuse "too much is not reserved" 1 "No space left on device" fallocate -l 2G "$M/reserved"
# Five whole chunks, twice: more than two on one disk, which has no room for three.
refuse "nor is what would fit if it could be spread" 1 "No space left on device" fallocate -l 330M "$M/reserved"
reserves() { fallocate -l 40M "$M/reserved"; } # what was taken for a moment comes back with the next commit of each disk
check "what fits is" wait_for 20 reserves
check "it is zeros" cmp -n 40M "$M/reserved" /dev/zero
is_full() { fill_disks; ! head -c 1M /dev/urandom 2> /dev/null > "$M/again" || ! sync "$M/again"; }
check "all disks are full" wait_for 20 is_full
keeps_growth() { # L27: the write fails only in its sync, and the kernel then truncates the file to the size that it knows
    fill_disks
    PYTHONPATH=$PYTHONPATH:$here/../sharing python3 - "$M/grown" "$second/grown" <<'P'
import errno, mmap, os, sys
from share import submitted
other = os.open(sys.argv[2], os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_DIRECT | os.O_DSYNC)
os.truncate(sys.argv[1], 4096)
sys.exit(submitted(other, True, mmap.mmap(-1, 1 << 19), 4096) != -errno.ENOSPC or os.stat(sys.argv[1]).st_size < 4096)
P
}
mkdir "$second"
check "a second mount" "$cairn" mount "$D" "$second"
check "a failed asynchronous write keeps what another mount has added" wait_for 20 keeps_growth
rm "$M/grown"
"$cairn" umount --force "$second" > /dev/null 2>&1
head -c 40M /dev/urandom > "$work/random"
check "what was reserved can be written" dd if="$work/random" of="$M/reserved" bs=1M conv=notrunc,fsync
check "and read" cmp "$work/random" "$M/reserved"
rm -f "$directory"?/somebody-elses "$M/reserved" "$M/again"
sync -f "$directory"? # ext4 frees the blocks at its next commit
check "there is room again" wait_for 60 writes
# Every file has its first chunk on two of the four.
write_files() { # NAME BYTE: 60 files of 40,000 bytes
    python3 - "$M/$1" "$2" <<'P'
import os, sys
for n in range(60):
    fd = os.open(f'{sys.argv[1]}{n}', os.O_CREAT | os.O_WRONLY)
    os.write(fd, sys.argv[2].encode() * 40000)
    os.fsync(fd); os.close(fd)
P
}
rm "$M/again"
"$cairn" trash purge "$M" --yes > /dev/null # or it would make room when the disks are to be full
check "small files" write_files old a
fallocate -l "$(($(df -B1 --output=avail "${directory}1" | tail -1) - (1 << 20)))" "${directory}1/somebody-elses"
marked() { grep -h 'target.weight .* name=c1 ' "$D"/m*/log | sort | tail -1 | grep -q 'full: new files are placed on other disks'; }
check "one disk is full, which the leader notices" wait_for 30 marked
check "what is there is written over" write_files old b
check "new files are placed on other disks" write_files new c
letters() { cat "$M/$1"* | tr -d "$2" | wc -c; }
is_whole() { [ "$(cat "$M"/old* "$M"/new* | wc -c)" = 4800000 ] && [ "$(letters old b)" = 0 ] && [ "$(letters new c)" = 0 ]; }
check "all of it is right" is_whole
cluster_down
