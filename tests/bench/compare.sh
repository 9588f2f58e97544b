#!/bin/bash
# Cairn, MooseFS and GlusterFS side by side on this machine, with 2 copies each, and its local disk. Cairn has 3 metaservers.
#   tests/bench/compare.sh [BUILD]      PEERS="moosefs gluster local" ROUNDS=1 SZ=1024 NF=2000 RT=5 PARTS="bulk mount day_two beside field databases" TREE=/usr/include
# Prints one line per figure and, at the end, a table of medians. Needs root; installs the peers' packages and
# fio. Figures are worth comparing within one run only; the machine should do nothing else.
set -u
here=$(cd "$(dirname "$0")" && pwd)
build=$(cd "${1:-$here/../../build/release}" && pwd)
export SZ=${SZ:-1024} NF=${NF:-2000} RT=${RT:-5}
peers=${PEERS-moosefs gluster local}
work=$(mktemp -d "${TMPDIR:-/var/tmp}/cairn-bench.XXXXXX")
export TMPDIR=$work
for tool in fio python3 bc gcc; do command -v $tool > /dev/null || missing="${missing:-} $tool"; done
[ -z "${missing:-}" ] || DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends $missing > /dev/null || exit 1

# The first touch of a virtual machine's memory costs more than what is measured: touch it once.
python3 -c "
import mmap
size = int(open('/proc/meminfo').read().split('MemAvailable:')[1].split()[0]) * 1024 // 2
m = mmap.mmap(-1, size)
for at in range(0, size, 4096): m[at] = 1
"
down() {
    "$build/tools/cairn" dev down --dir "$work/cairn" > /dev/null 2>&1
    for peer in $peers; do "$here/peers.sh" down $peer "$work/$peer" > /dev/null 2>&1; done
}
trap 'down; rm -rf "$work"' EXIT
up() { # OPTIONS of Cairn's cluster
    mkdir -p "$work/cairn-mnt"
    "$build/tools/cairn" dev up --dir "$work/cairn" --mount "$work/cairn-mnt" "$@" > /dev/null || exit 1
    for peer in $peers; do "$here/peers.sh" up $peer "$work/$peer" > "$work/$peer.log" 2>&1 || { tail -3 "$work/$peer.log" >&2; exit 1; }; done
}
# It deletes nothing yet: ext4 creates files slowly after many deletes.
put_away() { down; (cd "$work" && mv cairn $peers "$(mktemp -d -p .)"); }
tool() { "$build/tools/cairn" "$@" --cluster "$work/cairn"; }
seconds() { # NAME FIGURE COMMAND...
    sync
    local begun=$EPOCHREALTIME
    if "${@:3}" > "$work/said" 2>&1; then echo "$1 $2 $(bc <<< "$EPOCHREALTIME - $begun")"; else echo "$1 $2 FAIL"; tail -3 "$work/said" >&2; fi
}
part_mount() {
    up
    for _ in $(seq "${ROUNDS:-1}"); do
        "$here/mount-bench.sh" cairn "$work/cairn-mnt"
        for peer in $peers; do "$here/mount-bench.sh" $peer "$work/$peer/mnt"; done
    done
    put_away
}
# The fastest way in for a tree, until it is on the disks. Then one of three servers is emptied, with that tree and SZ files of 1 MiB.
part_bulk() {
    local tree=${TREE:-/usr/include}
    mkdir "$work/large" && head -c "${SZ}M" /dev/urandom | split -b 1M -a 4 - "$work/large/"
    for _ in $(seq "${ROUNDS:-1}"); do
        up --chunk 3
        tar c -C "$tree" . | cat > /dev/null
        seconds cairn tree_copy_synced tool cp -r "$tree" cairn:/tree
        tool cp -rq "$work/large" cairn:/large || exit 1
        for peer in $peers; do
            seconds $peer tree_copy_synced sh -c "cp -a '$tree' '$work/$peer/mnt/tree' && sync"
            cp -r "$work/large" "$work/$peer/mnt" || exit 1
        done
        sleep 11 # a chunkserver of Cairn remembers its last client for 10 s
        seconds cairn drain tool server drain c3 --wait --yes
        [[ $peers != *moosefs* ]] || seconds moosefs drain "$here/peers.sh" drain moosefs "$work/moosefs"
        put_away
    done
}
# Everyday jobs in a tree that exists, in seconds. Cairn is mounted anew, so nothing is private or cached.
part_day_two() {
    for _ in $(seq "${ROUNDS:-1}"); do
        up
        "$here/day-two.sh" prepare "$work/cairn-mnt" || exit 1
        "$build/tools/cairn" umount "$work/cairn-mnt" && "$build/tools/cairn" mount "$work/cairn" "$work/cairn-mnt" &> /dev/null || exit 1
        "$here/day-two.sh" run cairn "$work/cairn-mnt"
        "$build/tools/cairn" umount "$work/cairn-mnt" >&2
        for peer in $peers; do
            "$here/day-two.sh" prepare "$work/$peer/mnt" && "$here/day-two.sh" run $peer "$work/$peer/mnt"
        done
        put_away
    done
}
# The same jobs on a second mount, while the one that has made the tree stays mounted and idle.
part_beside() {
    for _ in $(seq "${ROUNDS:-1}"); do
        up
        "$here/day-two.sh" prepare "$work/cairn-mnt" && mount_second || exit 1
        "$here/day-two.sh" run cairn "$work/cairn-second" | sed 's/ / beside_/'
        umount_second
        [[ $peers != *moosefs* ]] || { "$here/day-two.sh" prepare "$work/moosefs/mnt" &&
            "$here/day-two.sh" run moosefs "$work/moosefs/second" | sed 's/ / beside_/'; }
        put_away
    done
}
mount_second() { mkdir -p "$work/cairn-second" && "$build/tools/cairn" mount "$work/cairn" "$work/cairn-second" &> /dev/null; }
umount_second() { "$build/tools/cairn" umount "$work/cairn-second" >&2; }
# The jobs of field.py, in operations a second. A data set is written on one mount, and read on the other.
field_jobs() { # NAME MOUNT SECOND-MOUNT
    local name=$1 one=$2/field other=$3/field names=${NAMES:-20000}
    field() { "$here/field.py" "$@" | awk -v name="$name" '{ print name, $1, $3 }'; }
    mkdir "$one"
    for job in create rename unlink; do field $job "$one" -n "$names" -p 1; done
    for job in hard-create hard-stat hard-read hard-remove; do field $job "$one" "$other" -n $((NF / 4)) -p 4; done
    for job in shared-write shared-read; do field $job "$one" "$other" -n 100 -p 4; done
    field data-make "$one" -n "$NF" && field epoch "$other" -n "$NF" --order shuffled
    field overwrite "$one" -n 1000 -p 1
}
part_field() {
    for _ in $(seq "${ROUNDS:-1}"); do
        up
        mount_second || exit 1
        field_jobs cairn "$work/cairn-mnt" "$work/cairn-second"
        umount_second
        [[ $peers != *moosefs* ]] || field_jobs moosefs "$work/moosefs/mnt" "$work/moosefs/second"
        put_away
    done
}
part_databases() {
    [ -d /usr/lib/postgresql ] && command -v qemu-img > /dev/null ||
        DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends postgresql qemu-utils > /dev/null || exit 1
    chmod 755 "$work" # for the user postgres
    for _ in $(seq "${ROUNDS:-1}"); do
        up
        mount_second || exit 1
        "$here/databases.sh" cairn "$work/cairn-mnt" "$work/cairn-second"
        umount_second
        [[ $peers != *moosefs* ]] || "$here/databases.sh" moosefs "$work/moosefs/mnt" "$work/moosefs/second"
        put_away
    done
}
for part in ${PARTS:-bulk mount day_two beside field databases}; do "part_$part"; done | tee "$work/figures"
[ "${PIPESTATUS[0]}" = 0 ] || exit 1
python3 - "$work/figures" <<'P'
import statistics, sys
rows = {}
for line in open(sys.argv[1]):
    name, metric, value = line.split()[:3]
    try: rows.setdefault(metric, {}).setdefault(name, []).append(float(value))
    except ValueError: rows.setdefault(metric, {}).setdefault(name, [])
names = []
for r in rows.values():
    names += [n for n in r if n not in names]
print('\n| figure | ' + ' | '.join(names) + ' |\n|---|' + '---|' * len(names))
for metric, r in rows.items():
    print(f'| {metric} | ' + ' | '.join(f'{statistics.median(r[n]):g}' if r.get(n) else 'failed' for n in names) + ' |')
P
