#!/bin/bash
# One program writes one large file on a mount that is far from its cluster, and syncs it (docs/internals/client.md, "The data path").
#   tests/bench/stream.sh [BUILD]      TRIPS="0 10" (ms)  SIZE_MIB=512  RUNS=3
# Each host has a network of its own, and all is encrypted. Needs root, and a minute.
bench=$(cd "$(dirname "$0")" && pwd)
CAIRN_BUILD=$(cd "${1:-$bench/../../build/release}" && pwd)
. "$bench/../lib/integration.sh"
begin stream
. "$lib/rig.sh"
. "$bench/far.sh"
size=${SIZE_MIB:-512}

rig_up > /dev/null
for trip in ${TRIPS:-0 10}; do
    far "$trip"
    wait_for 30 tool health || exit 1
    printf '%4s ms  MiB/s:' "$trip"
    for _ in $(seq "${RUNS:-3}"); do
        begun=$(date +%s%N)
        dd if=/dev/zero of="$M/stream" bs=1M count="$size" conv=fsync status=none || exit 1
        printf ' %d' $((size * 1000000000 / ($(date +%s%N) - begun)))
        rm "$M/stream"
    done
    echo
done
