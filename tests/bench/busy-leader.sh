#!/bin/bash
# Replaces a disk on an overloaded machine, with four tables of 16,384 shards. Prints the time, the elections and the metaservers' CPU.
#   LOOPS=8 SHARDS=16384 tests/lib/own_network.sh tests/bench/busy-leader.sh build/release      (needs root)
# PRIORITY=no leaves the metaservers without the CPU priority of their systemd unit.
set -eu
cairn=$(realpath "${1:?usage: busy-leader.sh BUILD-DIRECTORY}")/tools/cairn
work=$(mktemp -d /var/tmp/cairn-busy.XXXXXX)
export CAIRN_DEV=$work/cluster CAIRN_CLUSTER=$work/cluster CAIRN_DEV_WEB=no
end() {
    jobs -p | xargs -r kill
    "$cairn" dev down > /dev/null && rm -r "$work"
}
trap end EXIT
elections() { cat "$CAIRN_DEV"/m?/log | grep -c 'raft.role role=LEADER'; }
meta_ticks() { for pid in $(pgrep -f "cairn-metaserver.*$work"); do cat "/proc/$pid/stat"; done | awk '{ sum += $14 + $15 } END { print sum }'; }

"$cairn" dev up > /dev/null && "$cairn" dev down > /dev/null
rm -r "$CAIRN_DEV"/[cm][0-9]*/data && sed -i "/^\[cluster\]/a shards = ${SHARDS:-16384}" "$CAIRN_DEV"/m?/metaserver.conf
mkdir "$work/mnt" "$work/files" && "$cairn" dev up --mount "$work/mnt" > /dev/null
(cd "$work/files" && head -c 10M /dev/urandom | split -b 10K)
for replicas in 1 2 3; do
    mkdir "$work/mnt/$replicas" && "$cairn" storage set "cairn:/$replicas" --replicas $replicas > /dev/null
    "$cairn" cp -qr "$work/files" "cairn:/$replicas"
done
mkdir "$work/mnt/cold" && head -c 20M /dev/urandom > "$work/mnt/cold/file" && sync "$work/mnt/cold/file"
"$cairn" storage set cairn:/cold --cold 2+1 --after 0 --force --wait > /dev/null 2>&1

# As the systemd unit does. Ten steps of a scheduling group are about CPUWeight=1000.
[ "${PRIORITY:-yes}" = no ] || for pid in $(pgrep -f "cairn-metaserver.*$work"); do
    renice -n -5 -p $(ls "/proc/$pid/task") > /dev/null
    [ ! -e "/proc/$pid/autogroup" ] || echo -10 > "/proc/$pid/autogroup"
done
for _ in $(seq "${LOOPS:-8}"); do setsid sh -c "while :; do :; done" & done # sessions of their own, in case the scheduler groups by them
while sleep 1; do df "$work/mnt" && "$cairn" status; done > /dev/null 2>&1 &
began=$SECONDS elections=$(elections) ticks=$(meta_ticks) lines=$(cat "$CAIRN_DEV"/c?/log | wc -l)
"$cairn" dev add-chunk > /dev/null
outcome=finished
timeout "${LIMIT:-1800}" "$cairn" server drain c1 --wait --yes > "$work/drain.out" 2>&1 || { outcome="NOT finished" && tail -n 3 "$work/drain.out"; }
echo "the replacement has $outcome after $((SECONDS - began)) s, with $(($(elections) - elections)) elections"
echo "the metaservers took $((($(meta_ticks) - ticks) * 1000 / $(getconf CLK_TCK))) ms of CPU; the chunkservers logged $(($(cat "$CAIRN_DEV"/c?/log | wc -l) - lines)) lines"
grep -hE 'raft.role role=LEADER|leader.stalled' "$CAIRN_DEV"/m?/log | sort | tail -n 10
cat "$CAIRN_DEV"/c?/log | awk '{ count[$3]++ } END { for (event in count) print count[event], event }' | sort -rn | head -n 3
