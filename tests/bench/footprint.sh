#!/bin/bash
# The memory and disk that many small files take: of one metaserver, of one chunkserver on XFS that has a copy of each, and of a mount
# that has walked them all (docs/guide/planning.md). Needs root, and 9 GB in /var/tmp for a million files.
# usage: footprint.sh [BUILD-DIRECTORY]      FILES=1000000
set -eu
cairn=$(cd "${1:-$(dirname "$0")/../../build/release}" && pwd)/tools/cairn
FILES=${FILES:-1000000}
work=$(mktemp -d /var/tmp/cairn-footprint.XXXXXX)
source=$(mktemp -d /dev/shm/cairn-footprint.XXXXXX)
cluster=$work/cluster
export CAIRN_CLUSTER=$cluster CAIRN_DEV=$cluster
trap '"$cairn" dev down > /dev/null 2>&1; umount "$cluster/c1/data"; rm -rf "$work" "$source"' EXIT

memory() { # PROGRAM: the process of this cluster that has most. Its mapped files count only in the peak
    for pid in $(pgrep -f "$1.*$cluster"); do
        awk '/^(RssAnon|RssShmem):/ { own += $2 } /^VmHWM:/ { peak = $2 } END { printf "%d MiB, peak %d MiB\n", own / 1024, peak / 1024 }' "/proc/$pid/status"
    done | sort -n | tail -1
}
report() {
    echo "$1:"
    for program in metaserver chunkserver mount; do echo "  memory of the $program: $(memory "cairn-$program")"; done
    (cd "$cluster/m1/data" && du -sm -- * | awk '{ print "  disk of the metaserver: " $2 ", " $1 " MiB" }')
    echo "  disk of the chunkserver: $(df -m --output=used "$cluster/c1/data" | tail -1 | tr -d ' ') MiB"
}

python3 - "$source" << 'PYTHON'
import os, sys
for i in range(10000):
    os.makedirs(f'{sys.argv[1]}/run-{i // 100}', exist_ok=True)
    with open(f'{sys.argv[1]}/run-{i // 100}/sample-{i:05}.txt', 'wb') as f:
        f.write(os.urandom(1000))
PYTHON
mkdir -p "$cluster/c1/data"
truncate -s 64G "$work/disk" && mkfs.xfs -q "$work/disk" && mount -o loop "$work/disk" "$cluster/c1/data"
"$cairn" dev up --meta 1 --chunk 1 --mount "$cluster/mnt" > /dev/null
report empty
for n in $(seq $((FILES / 10000))); do "$cairn" cp -rq "$source" "cairn:/$n"; done
echo "$(find "$cluster/mnt" -type f -size +0 | wc -l) files of 1,000 bytes, after $SECONDS s"
"$cairn" meta checkpoint > /dev/null
"$cairn" meta backup "$work/backup" > /dev/null
report full
echo "  a backup: $(du -sm "$work/backup" | cut -f1) MiB"
