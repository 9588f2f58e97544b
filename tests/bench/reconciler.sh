#!/bin/bash
# The cost of one pass of the reconciler when there is nothing to do: its duration, and the leader's CPU time.
#   NAMES="1000000 10000000" tests/lib/own_network.sh tests/bench/reconciler.sh build/release      (needs 5 GB under /var/tmp)
set -eu
build=$(realpath "${1:?usage: reconciler.sh BUILD-DIRECTORY}")
cairn=$build/tools/cairn
work=$(mktemp -d /var/tmp/cairn-reconciler.XXXXXX)
export CAIRN_DEV=$work/cluster CAIRN_CLUSTER=$work/cluster CAIRN_DEV_WEB=no
trap '"$cairn" dev down > /dev/null && rm -r "$work"' EXIT
cpu_ms() { awk '{ print int($1 / 1000000) }' "/proc/$(cat "$CAIRN_DEV/m1/pid")/schedstat"; } # of the thread of the loop

"$cairn" dev up --meta 1 --chunk 2 > /dev/null
made=0
for names in ${NAMES:-1000000 10000000}; do
    "$build/tests/lib/load-names" "$CAIRN_CLUSTER" "upto$names-" $((names - made)) > /dev/null
    "$cairn" meta checkpoint > /dev/null
    began=${EPOCHREALTIME/./} cpu=$(cpu_ms)
    "$cairn" storage set cairn:/ --cold none --force --wait > /dev/null 2>&1
    echo "$names names: a pass takes $(((${EPOCHREALTIME/./} - began) / 1000)) ms, and $(($(cpu_ms) - cpu)) ms of CPU"
    made=$names
done
