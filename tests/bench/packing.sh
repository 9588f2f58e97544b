#!/bin/bash
# What packing costs: the bytes that compaction writes for each byte that it frees, and the metadata of a packed file.
#   PERCENTS="50 85 95" FILES=1000000 CAIRN_ASAN=$PWD/build/release tests/lib/own_network.sh tests/bench/packing.sh      (needs root)
# An empty PERCENTS, or FILES=0, leaves that part out. A million files take 9 GiB in $CAIRN_TEST_DIR.
. "$(dirname "$0")/../lib/integration.sh"
begin packing
trap 'finish_code=$?; umount -l "$D"/c?/data 2> /dev/null; (exit $finish_code); finish' EXIT
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
exec < /dev/null
must() { "$@" > "$work/step.out" 2>&1 || { cat "$work/step.out"; exit 1; }; }
start_anew() { cluster_down; umount "$D"/c?/data 2> /dev/null; rm -rf "$D"; few_shards 64 --meta 1 "$@"; }
packed_count() { "$cairn" status | awk '$1 == "packed" { gsub(",", ""); n = $2 } END { print n + 0 }'; }
is_packed() { [ "$(packed_count)" -ge $(($1 - $1 / 100)) ]; } # FILES
make_files() { # COUNT SIZE
    python3 - "$M" "$@" << 'P' && sync "$M"
import os, sys
for n in range(int(sys.argv[2])):
    if n % 1000 == 0:
        os.mkdir(f"{sys.argv[1]}/{n // 1000}")
    with open(f"{sys.argv[1]}/{n // 1000}/{n}", "wb", buffering=0) as f:
        f.write(os.urandom(int(sys.argv[3])))
P
}

# Removes 1,200 of 2,000 files in 60 steps. Another program takes what is freed, so the disks stay as full.
remove_gradually() { # PERCENT
    python3 - "$M" "$D" "$1" << 'P'
import glob, os, random, sys, time
mount, cluster, percent = sys.argv[1], sys.argv[2], int(sys.argv[3])
def chunk_files():
    found = {}
    for path in glob.glob(cluster + "/c?/data/2-*/*"):
        try:
            found[path] = os.stat(path).st_blocks * 512
        except OSError:
            pass
    return found
def fill(step):
    for disk in glob.glob(cluster + "/c?/data"):
        s = os.statvfs(disk)
        more = (s.f_bavail - s.f_blocks * (100 - percent) // 100) * s.f_frsize + 65536
        if more > 0:
            with open(f"{disk}/other{step}", "wb") as f:
                os.posix_fallocate(f.fileno(), 0, more)
before, written = chunk_files(), {}
victims = random.Random(1).sample(range(2000), 1200)
for step in range(68):
    fill(step)
    for n in victims[20 * step:20 * step + 20]:
        os.remove(f"{mount}/{n // 1000}/{n}")
    for _ in range(10):
        time.sleep(0.1)
        for path, size in chunk_files().items():
            if path not in before:
                written[path] = max(size, written.get(path, 0))
total, freed = sum(written.values()), sum(before.values()) - sum(chunk_files().values())
print(f"{percent} % full: {total >> 20} MiB written, {freed >> 20} MiB freed: {total / max(freed, 1):.1f} bytes for each byte freed")
P
}

for percent in ${PERCENTS-50 85 95}; do
    start_anew --chunk 2
    sed -i '/^reserve_per_mille/d' "$D"/c?/chunkserver.conf
    for disk in "$D"/c{1,2}/data; do must mkdir "$disk" && must mount -t tmpfs -o size=600M disk "$disk"; done
    cluster_up
    must "$cairn" config set trash_keep 0s --yes
    must make_files 2000 16384
    must "$cairn" config set pack_after 1s
    must wait_for 120 is_packed 2000
    sleep 5 # for the deletes
    remove_gradually "$percent"
done

files=${FILES:-1000000}
[ "$files" -gt 0 ] || exit 0
sizes() { # the database's file, and a backup
    rm -rf "$work/backup" && must "$cairn" meta backup "$work/backup"
    stat -c %s "$D"/m1/data/database/data.mdb "$work"/backup/*.backup | xargs
}
has_deleted() { [ "$(find "$D"/c1/data/1-* -type f | wc -l)" -lt $((files / 20)) ]; }
start_anew --chunk 1 --replicas 1
cluster_up
must "$cairn" config set pack_after forever
must make_files "$files" 100
read -r database backup < <(sizes)
echo "$files loose files: $((database / files)) bytes each in the database's file, $((backup / files)) in a backup"
must "$cairn" config set pack_after 1s
until is_packed "$files" && has_deleted; do sleep 20; done
read -r database backup < <(sizes)
echo "$files packed files: $((database / files)) bytes each in the database's file, $((backup / files)) in a backup"
