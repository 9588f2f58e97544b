#!/bin/bash
# Memory against operations: a mount makes, reads, renames and removes small files for ever, in new and in old directories.
# It prints the memory of each daemon after each million operations (docs/internals/benchmarks.md). Needs root.
# usage: ageing.sh [BUILD-DIRECTORY]      MILLIONS=10
set -eu
cairn=$(cd "${1:-$(dirname "$0")/../../build/release}" && pwd)/tools/cairn
work=$(mktemp -d /dev/shm/cairn-ageing.XXXXXX)
export CAIRN_CLUSTER=$work/cluster CAIRN_DEV=$work/cluster
trap '"$cairn" dev down > /dev/null 2>&1; rm -rf --one-file-system "$work"' EXIT

memory() { # PROGRAM: MiB of the process of this cluster that has most, without its mapped files
    for pid in $(pgrep -f "cairn-$1.*$work"); do awk '/^(RssAnon|RssShmem):/ { own += $2 } END { print int(own / 1024) }' "/proc/$pid/status"; done |
        sort -n | tail -1
}
"$cairn" dev up --meta 1 --chunk 2 --mount "$work/mnt" > /dev/null
"$cairn" config set trash_keep 20s --yes > /dev/null
echo "millions seconds mount metaserver chunkserver database"
for million in $(seq "${MILLIONS:-10}"); do
    python3 - "$work/mnt" << 'PYTHON'
import os, sys
os.chdir(sys.argv[1])
for round_number in range(200):  # 5,000 calls each
    directory = '.' if round_number % 8 == 0 else 'new'
    os.makedirs(directory, exist_ok=True)
    for n in range(700):
        fd = os.open(f'{directory}/{round_number}.{n}', os.O_CREAT | os.O_WRONLY)
        os.write(fd, b'x' * 100) if n % 8 == 0 else os.fchmod(fd, 0o600)
        os.close(fd)
        os.rename(f'{directory}/{round_number}.{n}', f'{directory}/{n}')
    for n in range(700):
        os.stat(f'{directory}/{n}')
        os.access(f'{directory}/missing.{round_number}.{n}', os.F_OK)
        os.unlink(f'{directory}/{n}')
    directory == '.' or os.rmdir(directory)
PYTHON
    echo "$million $SECONDS $(memory mount) $(memory metaserver) $(memory chunkserver) $(du -cm "$work"/cluster/m1/data/database* | tail -1 | cut -f1)"
done
