#!/bin/bash
# What programs ask of a file's space: where its holes are, and how
# much it takes, so that copies and archives of sparse files stay small.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0033-space
cluster_up
other=$work/mnt2
mkdir "$other"; trap 'code=$?; umount -l "$other" 2> /dev/null; (exit $code); finish' EXIT
check "a second mount" "$cairn" mount "$D" "$other"

# An image of 2 GiB in which somebody has written 4 times a little.
truncate -s 2G "$M/image"
for mib in 0 700 1400 2047; do echo data | dd of="$M/image" bs=1M seek=$mib conv=notrunc status=none; done
python3 - "$M/image" "$other/image" > "$work/seek.out" 2>&1 <<'P'
import errno, os, sys
MIB = 1 << 20
def ranges(path):
    fd, at, found = os.open(path, os.O_RDONLY), 0, []
    try:
        while True:
            at = os.lseek(fd, at, os.SEEK_DATA)
            end = os.lseek(fd, at, os.SEEK_HOLE)
            found.append((at, end))
            at = end
    except OSError as e:
        assert e.errno == errno.ENXIO, e
    return found
want = [(mib * MIB, mib * MIB + 4096) for mib in (0, 700, 1400, 2047)]
for path in sys.argv[1:]:
    assert ranges(path) == want, (path, ranges(path))
fd = os.open(sys.argv[1], os.O_RDWR)
os.pwrite(fd, b'x', 100 * MIB)              # not flushed: data all the same
assert os.lseek(fd, MIB, os.SEEK_DATA) == 100 * MIB
assert os.lseek(fd, 100 * MIB + 5, os.SEEK_HOLE) == 100 * MIB + 4096
os.close(fd)
assert ranges(sys.argv[2])[1] == (100 * MIB, 100 * MIB + 4096)
P
check "SEEK_DATA and SEEK_HOLE find what is there, from both mounts" test ! -s "$work/seek.out"
[ -s "$work/seek.out" ] && sed 's/^/# /' "$work/seek.out"
is_small() { [ "$(du -k "$1" | cut -f1)" -lt 1024 ]; }
check "du says how little it is" is_small "$M/image"
check "also on the other mount" is_small "$other/image"
check "cp keeps the holes" cp "$other/image" "$work/copy"
check "its copy is small" is_small "$work/copy"
check "and equal" cmp "$other/image" "$work/copy"
check "tar -S packs it" tar -C "$M" -cSf "$work/tar" image
check "into little" is_small "$work/tar"
check "and back" bash -c "mkdir '$other/out' && tar -C '$other/out' -xSf '$work/tar' && cmp '$M/image' '$M/out/image'"
check "as little again" is_small "$M/out/image"
# What was written and not flushed, and files without holes, are never less than they are.
python3 - "$M/solid" > "$work/solid.out" 2>&1 <<'P'
import os, sys
fd = os.open(sys.argv[1], os.O_CREAT | os.O_RDWR)
for size in range(3000, 300000, 3000):
    os.write(fd, b'x' * 3000)
    assert os.fstat(fd).st_blocks * 512 >= size, (size, os.fstat(fd).st_blocks)
    if size % 30000 == 0:
        os.fsync(fd)
os.close(fd)
assert os.stat(sys.argv[1]).st_blocks == (os.stat(sys.argv[1]).st_size + 4095) // 4096 * 8
P
check "a solid file has all its blocks at any time" test ! -s "$work/solid.out"
check "a hole is punched" fallocate -p -o 700M -l 1M "$M/image"
python3 -c "
import os, sys
fd = os.open(sys.argv[1], os.O_RDONLY)
assert os.lseek(fd, 101 << 20, os.SEEK_DATA) == 1400 << 20" "$M/image" 2> "$work/punch.out"
check "and told" test ! -s "$work/punch.out"
check "room is reserved, and is zeros" bash -c "fallocate -l 100M '$M/reserved' && cmp -n 100M '$M/reserved' /dev/zero"
check "writes, holes, reservations and cuts in any order" python3 "$here/space_model.py" "$M/model" "$other/model" "${STEPS:-100}"
check "no metaserver finds anything wrong" "$cairn" fsck --cluster "$D"
cluster_down
