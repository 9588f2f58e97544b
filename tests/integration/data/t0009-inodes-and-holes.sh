#!/bin/bash
# D21: space is counted as disks count it. A sparse file counts with its blocks, and keeps its holes through a change of replicas and a
# drain. A disk without inodes is a full disk: the program is told, and no file that was closed is missing.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0009-inodes-and-holes
trap 'code=$?; cluster_down; for i in 1 2 3 4; do umount -l "$D/c$i/data" 2> /dev/null; done; (exit $code); finish' EXIT
# Bytes enough for mounts to answer a close before its write, but few inodes.
for i in 1 2 3 4; do
    mkdir -p "$D/c$i/data" && truncate -s 2G "$work/disk$i" && mkfs.ext4 -q -m 0 -J size=8 -N 1024 "$work/disk$i" &&
        mount -o loop "$work/disk$i" "$D/c$i/data" || { skip "small disks" "no loop devices"; exit 0; }
done
cluster_up --meta 1
export CAIRN_CLUSTER=$D

# 16 GiB long. In each chunk: a block, a hole, two blocks, a hole, and a block near its end. 4 MiB in all.
image() {
    python3 - "$M/image" "$1" << 'P'
import os, sys
runs = [(chunk * (64 << 20) + block * 4096, count * 4096) for chunk in range(256) for block, count in ((1, 1), (100, 2), (16000, 1))]
data = lambda at, size: at.to_bytes(8, 'little') * (size // 8)
fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
end = 0
for at, size in runs:
    if sys.argv[2] == 'write':
        os.pwrite(fd, data(at, size), at)
        continue
    found = os.lseek(fd, end, os.SEEK_DATA)
    end = os.lseek(fd, found, os.SEEK_HOLE)
    assert (found, end) == (at, at + size), (found, end, at, size)
    assert os.pread(fd, size, at) == data(at, size), at
os.fsync(fd)
P
}
# counted COPIES: the servers tell for each copy of a chunk its 4 blocks, its header and a page of CRCs
counted() {
    status_json | python3 -c "
import json, sys
told = sum(server['chunk_bytes'] for server in json.load(sys.stdin)['servers'])
assert told == $1 * 256 * 6 * 4096, told"
}
df_of() { df -BM --output="$1" "$M" | tail -1 | tr -dc 0-9; }
check "a sparse file" image write
check "the servers count its blocks" wait_for 20 counted 2
check "and so does df" test "$(df_of used)" -le 7
check "three replicas" timeout 200 "$cairn" replicas set 3 "$M/image" --wait
check "they take no more than three times its blocks" wait_for 60 counted 3
check "a server is drained" timeout 200 "$cairn" server drain c4 --wait --yes
check "the others hold no more than that" wait_for 60 counted 3
check "remount" remount
check "data and holes are where they were" image compare

# Three disks are left, and each has a copy of each new file.
mkdir "$M/small"
check "a directory with three replicas" "$cairn" replicas set 3 "$M/small"
inodes_of_disks() { df --output=iavail "$D"/c?/data | awk 'NR > 1 { sum += $1 } END { print sum }'; }
echo "# df -i: $(df_of iavail) free; the disks have $(inodes_of_disks)"
check "df -i promises no more than the disks have" test "$(df_of iavail)" -gt 0 -a "$(df_of iavail)" -le $(($(inodes_of_disks) / 2))
python3 - "$M/small" > "$work/closed" 2> "$work/refused" << 'P'
import sys
for n in range(2000):
    with open(f'{sys.argv[1]}/{n}', 'w') as f:
        f.write(f'{n}\n')
    print(n)
P
check "the program is told that there is no space" grep -q "No space left on device" "$work/refused"
echo "# after $(wc -l < "$work/closed") files"
is_named() { "$cairn" health | grep 'NEARLY_FULL  c[123] has less than 10 % of its inodes free'; }
check "health says why" wait_for 20 is_named
check "no copy is missing" all_copies
check "a file that is there can grow" dd if=/dev/zero of="$M/image" bs=4K seek=200 count=1 conv=notrunc,fsync
check "remount" remount
all_there() { [ -s "$work/closed" ] && (cd "$M/small" && xargs cat < "$work/closed") | cmp - "$work/closed"; }
check "each file that was closed is there" all_there
check "delete" rm -r "$M/image"
writes() { echo text | dd of="$M/small/again" conv=fsync; }
check "then there is room again" wait_for 60 writes
