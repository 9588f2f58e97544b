#!/bin/bash
# fsck, a checkpoint and a backup beside two writers, and then the restore of that backup. Prints their times, and how the database grows.
# One writer creates names as fast as it can, one at a time. The other changes 100 files a second, all over the namespace.
#   NAMES="1000000 10000000" tests/lib/own_network.sh tests/bench/walks.sh build/release      (needs root, and 10 GB under /var/tmp)
set -eu
build=$(realpath "${1:?usage: walks.sh BUILD-DIRECTORY}")
cairn=$build/tools/cairn
work=$(mktemp -d /var/tmp/cairn-walks.XXXXXX)
export CAIRN_DEV=$work/cluster CAIRN_CLUSTER=$work/cluster CAIRN_DEV_WEB=no
end() {
    touch "$work/stop" && wait
    "$cairn" dev down > /dev/null && rm -r "$work"
}
trap end EXIT
database_mib() { echo $(($(stat -c %s "$CAIRN_DEV/m1/data/database/data.mdb") >> 20)); }
timed() { # NAME COMMAND...
    local name=$1 began=${EPOCHREALTIME/./} && shift
    "$@" > "$work/out" 2>&1 || { cat "$work/out" && exit 1; }
    echo "  $name: $(((${EPOCHREALTIME/./} - began) / 1000)) ms; the database has $(database_mib) MiB"
}
scatter() { # PREFIX COUNT: of load-names
    python3 -c '
import os, random, sys, time
while not os.path.exists(sys.argv[1] + "/stop"):
    n = random.randrange(int(sys.argv[3])) | 1
    os.chmod(f"{sys.argv[1]}/mnt/{sys.argv[2]}{n // 10000}/name-{n:011}", 0o600 + n % 64), time.sleep(0.01)' "$work" "$@"
}

mkdir "$work/mnt" && "$cairn" dev up --meta 1 --chunk 2 --mount "$work/mnt" > /dev/null
made=0
for names in ${NAMES:-1000000 10000000}; do
    "$build/tests/lib/load-names" "$CAIRN_CLUSTER" "upto$names-" $((names - made)) > /dev/null
    "$cairn" meta checkpoint > /dev/null && "$cairn" fsck -o json > "$work/out"
    echo "$names names: the database has $(database_mib) MiB; fsck alone: $(grep -oP '"ms": \K\d+' "$work/out") ms"
    rm -f "$work/stop"
    "$build/tests/lib/load-names" "$CAIRN_CLUSTER" "beside$names-" latency 3600000 "$work/stop" | sed 's/^/  creates: /' &
    scatter "upto$names-" $((names - made)) &
    sleep 1
    timed fsck "$cairn" fsck
    timed checkpoint "$cairn" meta checkpoint
    timed backup "$cairn" meta backup "$work/backups" --keep 1
    touch "$work/stop" && wait
    made=$names
done
"$cairn" dev kill m1 > /dev/null && rm -r "$CAIRN_DEV/m1/data" && sleep 4 # until the leases have ended
timed restore "$cairn" meta restore "$work"/backups/*.backup
