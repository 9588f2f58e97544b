#!/bin/bash
# How long a cluster takes to serve and to be whole again after everything was killed (docs/internals/authority.md): with all chunkservers,
# and with one of four away. Prints; never fails on time.
# usage: full-restart.sh [BUILD-DIRECTORY]      FILES=200000
set -eu
cairn=$(cd "${1:-$(dirname "$0")/../../build/release}" && pwd)/tools/cairn
FILES=${FILES:-200000}
work=$(mktemp -d /var/tmp/cairn-full-restart.XXXXXX)
source=$(mktemp -d /dev/shm/cairn-full-restart.XXXXXX)
export CAIRN_CLUSTER=$work/cluster CAIRN_DEV=$work/cluster
trap '"$cairn" dev down > /dev/null 2>&1; rm -rf "$work" "$source"' EXIT

since() { echo "$((($(date +%s%N) - begun) / 100000000))" | sed 's/.$/.&/'; }
wait_whole() { until "$cairn" health > /dev/null 2>&1; do sleep 0.3; done; }
# The first directory has 1,000 files, so it touches most shards.
read_some() { rm -rf "$source/back"; "$cairn" cp -r cairn:/tree/d0 "$source/back" > /dev/null 2>&1 && diff -r "$source/tree/d0" "$source/back"; }
full_restart() { # CHUNKSERVERS...
    "$cairn" dev kill all > /dev/null
    begun=$(date +%s%N)
    "$cairn" dev start m1 m2 m3 "$@" > /dev/null
    read_some || echo "a read has failed"
    printf '%s: 1,000 files read after %s s' "$*" "$(since)"
}

python3 - "$source/tree" "$FILES" << 'PYTHON'
import os, sys
for i in range(int(sys.argv[2])):
    os.makedirs(f'{sys.argv[1]}/d{i // 1000}', exist_ok=True)
    with open(f'{sys.argv[1]}/d{i // 1000}/f{i}', 'w') as f:
        f.write(f'{i}\n')
PYTHON
"$cairn" dev up > /dev/null
"$cairn" config set down_out 10m > /dev/null
"$cairn" cp -r "$source/tree" cairn:/ > /dev/null
"$cairn" dev down > /dev/null # so that no chunk is a suspect
"$cairn" dev up > /dev/null
wait_whole

full_restart c1 c2 c3 c4
wait_whole
echo ", all copies in sync after $(since) s"
full_restart c1 c2 c3
echo
