#!/bin/bash
# The main job: a tree and a large file in and out, equal after a remount with empty caches.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0001-files
SIZE=${SIZE_MIB:-256}
cluster_up
all_named() { [ "$(status_json | python3 -c "
import json, sys
v = json.load(sys.stdin)
print(*[m['id'] for m in v['metaservers'] if m['up'] and m['address']], *[t['id'] for t in v['servers']])")" = "1 2 3 c1 c2 c3 c4" ]; }
check "status -o json names all servers" wait_for 10 all_named
check "an empty cluster uses nothing of a shared disk" test "$(df -BM --output=used "$M" | tr -dc 0-9)" -lt 100
check "cp -r of a real tree" cp -r /usr/include/linux "$M/"
head -c "${SIZE}M" /dev/urandom > "$work/big"
check "a large random file" cp "$work/big" "$M/big"
check "remount with empty caches" remount
check "ls and dev status in JSON" python3 - "$cairn" "$D" << 'P'
import json, subprocess, sys
run = lambda *words: subprocess.run([sys.argv[1], *words], check=True, capture_output=True, text=True).stdout
listed = [json.loads(line) for line in run('ls', '-R', '-o', 'json', '--cluster', sys.argv[2], 'cairn:/').splitlines()]
assert {'/big', '/linux', '/linux/fs.h'} <= {entry['path'] for entry in listed}, listed[:5]
daemons = json.loads(run('dev', 'status', '-o', 'json', '--dir', sys.argv[2]))
assert [d['name'] for d in daemons if d['pid']] == ['m1', 'm2', 'm3', 'c1', 'c2', 'c3', 'c4', 'mount'], daemons
P
check "diff -r of the tree" diff -r /usr/include/linux "$M/linux"
check "cmp of the large file" cmp "$work/big" "$M/big"
check "append, truncate, sparse read" python3 - "$M" <<'P'
import os, sys
p = sys.argv[1] + '/f'
with open(p, 'wb') as f: f.write(b'a' * 5000)
with open(p, 'ab') as f: f.write(b'b' * 5000)
os.truncate(p, 7000)
assert open(p, 'rb').read() == b'a' * 5000 + b'b' * 2000
os.truncate(p, 12000)
assert open(p, 'rb').read() == b'a' * 5000 + b'b' * 2000 + bytes(5000)
with open(p, 'r+b') as f:
    f.seek(200 << 20); f.write(b'end')
assert os.stat(p).st_size == (200 << 20) + 3
with open(p, 'rb') as f:
    f.seek(100 << 20); assert f.read(100000) == bytes(100000)
    f.seek(200 << 20); assert f.read() == b'end'
P
check "mmap read and write" python3 - "$M" <<'P'
import mmap, sys
p = sys.argv[1] + '/map'
open(p, 'wb').write(bytes(100000))
with open(p, 'r+b') as f:
    m = mmap.mmap(f.fileno(), 0); m[5000:5005] = b'hello'; m.flush(); m.close()
assert open(p, 'rb').read()[4998:5007] == b'\0\0hello\0\0'
P
check "unlinked and renamed over while open" python3 - "$M" <<'P'
import os, sys
d = sys.argv[1]
open(d + '/x', 'w').write('old'); open(d + '/y', 'w').write('new')
f = open(d + '/x'); os.rename(d + '/y', d + '/x')
assert f.read() == 'old' and open(d + '/x').read() == 'new'
g = open(d + '/x'); os.unlink(d + '/x'); assert g.read() == 'new'
assert not os.path.exists(d + '/x')
P
check "links, symlinks, modes, times" python3 - "$M" <<'P'
import os, stat, sys
d = sys.argv[1]
open(d + '/a', 'w').write('1'); os.link(d + '/a', d + '/b'); assert os.stat(d + '/a').st_nlink == 2
os.symlink('a', d + '/s'); assert os.readlink(d + '/s') == 'a' and open(d + '/s').read() == '1'
os.chmod(d + '/a', 0o640); assert stat.S_IMODE(os.stat(d + '/b').st_mode) == 0o640
os.utime(d + '/a', ns=(123456789, 987654321)); assert os.stat(d + '/a').st_mtime_ns == 987654321
fd = os.open(d + '/kept', os.O_CREAT | os.O_WRONLY); os.write(fd, b'1'); os.utime(fd, ns=(1, 2000000000)); os.fsync(fd); os.close(fd)
assert os.stat(d + '/kept').st_mtime_ns == 2000000000 # as xz does
os.mkdir(d + '/dir')
try: os.rmdir(d); assert False
except OSError: pass
open(d + '/dir/f', 'w').close()
try: os.rmdir(d + '/dir'); assert False
except OSError as e: assert e.errno == 39
P
NAMES=${NAMES:-3000}
check "a directory of $NAMES entries" python3 - "$M" "$NAMES" <<'P'
import os, sys
d = sys.argv[1] + '/many'; n = int(sys.argv[2]); os.mkdir(d)
for i in range(n): os.close(os.open(f'{d}/name-{i:07d}', os.O_CREAT | os.O_WRONLY))
assert sorted(os.listdir(d)) == [f'name-{i:07d}' for i in range(n)]
for i in range(0, n, 2): os.unlink(f'{d}/name-{i:07d}')
assert len(os.listdir(d)) == n // 2
P
check "cairn cp out, past the mount" "$cairn" cp --cluster "$D" cairn:/big "$work/out"
check "equal" cmp "$work/big" "$work/out"
check "cairn cp -r in" "$cairn" cp -r --cluster "$D" /usr/include/linux cairn:/again
check "equal through the mount" diff -r /usr/include/linux "$M/again"
check "cairn ls, stat, cat inside the mount" bash -c "'$cairn' ls '$M' | grep -q linux && '$cairn' stat '$M/big' | grep -q $((SIZE << 20)) && '$cairn' cat '$M/map' | cmp - '$M/map'"
# Whoever has CAIRN_CLUSTER of one cluster must not change another one, nor another directory.
check "a path in a mount names its cluster itself" env CAIRN_CLUSTER=/nowhere "$cairn" mkdir "$M/new"
check "of two clusters nothing is touched" bash -c "! CAIRN_CLUSTER=/nowhere '$cairn' rm '$M/new' cairn:/f 2> '$work/two' && grep -q 'run a separate command' '$work/two' && '$cairn' ls '$M/new'"
check "the mount sees it soon" wait_for 10 test -d "$M/new"
mkdir "$M/new/linux" "$work/part"
check "a part of a mount is no root" unshare -m bash -c "
    mount --bind '$M/new' '$work/part' && '$cairn' rm -r '$work/part/linux' && ! '$cairn' ls cairn:/new/linux --cluster '$D'"
check "and the directory of that name stays" diff -r /usr/include/linux "$M/linux"
mkdir "$work/second"
"$cairn" mount "$D" "$work/second" > /dev/null 2>&1
check "another mount follows a growing file" python3 - "$M" "$work/second" <<'P'
import os, sys, threading, time
here, there = sys.argv[1:]
def write():
    for i in range(100):
        with open(here + '/log', 'ab') as f: f.write(b'line %06d ' % i + b'x' * 80 + b'\n')
        time.sleep(0.02)
open(here + '/log', 'wb').close()
f, got, end = open(there + '/log', 'rb', buffering=0), b'', time.monotonic() + 20
writer = threading.Thread(target=write)
writer.start()
while len(got) < 9300 and time.monotonic() < end: # as tail -f does
    os.fstat(f.fileno())
    if part := f.read(65536): got, end = got + part, time.monotonic() + 20
    time.sleep(0.05)
writer.join()
assert got == open(here + '/log', 'rb').read(), (len(got), got.count(b'\0'))
P
"$cairn" umount "$work/second" > /dev/null 2>&1
check "rm -rf" rm -rf "$M/linux" "$M/again"
for program in "metaserver/cairn-metaserver --config $D/m1/metaserver.conf" "chunkserver/cairn-chunkserver --config $D/c1/chunkserver.conf" \
    "fuse/cairn-mount $D $work/second"; do
    refuse "${program%% *} refuses an old kernel" "$([[ $program = meta* ]] && echo 2 || echo 1)" 'too old.*boot Linux 5\.10' setarch --uname-2.6 "$build"/$program
done
check "cluster stops" cluster_down
