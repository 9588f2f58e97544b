#!/bin/bash
# What snapshots and clones cost (docs/internals/benchmarks.md). As root.
#   tests/bench/snapshots.sh [BUILD]      FILES=1000000 (empty)  CLONE_GIB=100  SIZE_MIB=512  NF=4000  RUNS=3
# PLAIN=1 measures only the lines without snapshots, so BUILD may be of an older release.
# FS=xfs puts the cluster on a loop device with XFS. COW=1 measures only the first writes.
# The cloned file has one block in each chunk: the time of a clone depends on the number of slots alone.
bench=$(cd "$(dirname "$0")" && pwd)
CAIRN_BUILD=$(cd "${1:-$bench/../../build/release}" && pwd)
. "$bench/../lib/integration.sh"
begin snapshots
trap 'code=$?; set +e; "$cairn" umount --force "$work/second"; (exit $code); finish' EXIT
[ -z "${FS:-}" ] || own_disk "$FS" || exit
cluster_up --chunk 2
set -eo pipefail
export CAIRN_CLUSTER=$D
runs=$(seq "${RUNS:-3}") size=${SIZE_MIB:-512} files=${FILES:-1000000}
gcc -O2 -o "$work/mdbench" "$bench/mdbench.c" -lpthread
mkdir "$work/second" "$M"/{plain,covered,cow,tree}
"$cairn" mount "$D" "$work/second"

timed() { # NAME COMMAND...
    local begun; begun=$(date +%s%3N)
    "${@:2}"
    echo "$1: $(($(date +%s%3N) - begun)) ms"
}
# Meanwhile the other mount writes a byte and changes a mode every 5 ms. A pause holds the first, and the second is a log entry.
probed() { # NAME COMMAND...
    python3 - "$work/second/probe" "$@" << 'P'
import os, subprocess, sys, time
fd = os.open(sys.argv[1], os.O_WRONLY)
begun, took = time.monotonic(), []
command = subprocess.Popen(sys.argv[3:])
while not took or command.poll() is None:
    before = time.monotonic()
    os.pwrite(fd, b'x', 0), os.fchmod(fd, 0o600 + len(took) % 8)
    took.append((time.monotonic() - before) * 1000)
    time.sleep(0.005)
took.sort()
print(f'{sys.argv[2]}: {time.monotonic() - begun:.2f} s; a writer: median {took[len(took) // 2]:.1f} ms, '
      f'p99 {took[len(took) * 99 // 100]:.1f} ms, longest {took[-1]:.0f} ms')
sys.exit(command.returncode)
P
}
deletes_end() { purge_trash && wait_for 3600 eval '[ "$(status_value deletes_pending)" = 0 ]'; }
lines() { # DIRECTORY
    local run line name threads bytes
    for run in $runs; do
        for line in "md1 1 0" "md4 4 0" "small4 4 4096"; do
            read -r name threads bytes <<< "$line"
            mkdir "$M/$1/$name.$run"
            [ "$1" = plain ] || "$cairn" snapshot create "$M/$1" "$name.$run" > /dev/null
            "$work/mdbench" "$M/$1/$name.$run" "${NF:-4000}" "$threads" "$bytes" | xargs echo "$1 $name, ops/s:"
        done
        timed "$1 stream of $size MiB" dd if=/dev/zero of="$M/$1/stream" bs=1M count="$size" conv=fsync status=none
        rm "$M/$1/stream"
        deletes_end
    done
}
[ -n "${COW:-}" ] || lines plain
[ -z "${PLAIN:-}" ] || exit 0
[ -n "${COW:-}" ] || lines covered

dd if=/dev/urandom of="$M/cow/file" bs=1M count=64 conv=fsync status=none
for run in $runs; do
    "$cairn" snapshot create "$M/cow" "$run" > /dev/null
    for which in first second; do
        timed "$which write and fsync in a full chunk" dd if=/dev/zero of="$M/cow/file" bs=4k count=1 conv=notrunc,fsync status=none
    done
done
[ -z "${COW:-}" ] || exit 0

python3 - "$M" "${CLONE_GIB:-100}" << 'P'
import os, sys, time
source, target = (os.open(f'{sys.argv[1]}/{name}', os.O_RDWR | os.O_CREAT) for name in ('image', 'clone'))
size = int(sys.argv[2]) << 30
for offset in range(0, size, 64 << 20):
    os.pwrite(source, b'x', offset)
os.ftruncate(source, size), os.fsync(source)
begun = time.monotonic()
while os.copy_file_range(source, target, size):
    assert os.fstat(target).st_blocks <= os.fstat(source).st_blocks, 'the kernel copies'
cloned = time.monotonic()
os.fsync(target)
print(f'clone of {sys.argv[2]} GiB: {cloned - begun:.2f} s, and its fsync {time.monotonic() - cloned:.2f} s')
P

python3 - "$M/tree/all" "$files" << 'P'
import os, sys
for n in range(int(sys.argv[2])):
    if n % 10000 == 0:
        os.makedirs(f'{sys.argv[1]}/{n // 10000}')
    os.close(os.open(f'{sys.argv[1]}/{n // 10000}/{n}', os.O_CREAT))
P
touch "$M/probe" && sync "$M"
probed idle sleep 5
probed "snapshot of $files files" "$cairn" snapshot create cairn:/tree s
probed "removal of the files" "$cairn" rm -r cairn:/tree/all
probed "their purge" "$cairn" trash purge cairn:/tree --yes
probed "removal of the snapshot" sh -c '"$0" snapshot rm cairn:/tree s --yes &&
    while "$0" snapshot ls -o json | grep -q "\"is_sweeping\": *true"; do sleep 0.2; done' "$cairn"
"$cairn" fsck | tail -1
