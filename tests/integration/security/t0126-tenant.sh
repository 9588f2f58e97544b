#!/bin/bash
# P8, S21, S28 to S34, D39, F18: what a client in an export of its own has been able to do to all others.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0126-tenant
export ASAN_OPTIONS=${ASAN_OPTIONS:-}:quarantine_size_mb=16 CAIRN_CLUSTER=$D CAIRN_DEV=$D
few_shards 128 --meta 1 --chunk 4 # enough that the chains of two tables differ in some
cluster_up
exec < /dev/null
hostile() { "$build/tests/integration/security/hostile" "$D" "$@"; }
wants() { [[ " ${ATTACKS:-$1} " = *" $1 "* ]]; }
# begins ATTACK...: one that goes on until it is killed.
begins() {
    : > "$work/attack.out" # the last attack has said "waiting", too
    "$build/tests/integration/security/hostile" "$D" "$@" > "$work/attack.out" 2>&1 &
    attacker=$!
    wait_for 60 grep -q waiting "$work/attack.out"
}
peak_mib() { for pid in $(cat "$D/$1"?/pid); do awk '/^VmHWM/ { print int($2 / 1024) }' "/proc/$pid/status"; done | sort -n | tail -1; }
old=$M/outside/old
mkdir "$M/outside"
works() { echo "$1" >> "$old" && sync "$old" && drop_pages "$M/outside" && grep -q "$1" "$old"; }
check "a file outside the exports" works first

for count in 1 3; do mkdir "$M/$count" && "$cairn" replicas set $count "$M/$count" > /dev/null && echo > "$M/$count/file" && sync "$M/$count/file"; done
if wants snapshots; then # first, because the sessions of other attacks vote in no pause
    head -c 1M /dev/urandom > "$work/frozen"
    for export in victim intruder; do
        "$cairn" client add "$export-owner" --only "/$export" --print-key > /dev/null 2>&1
        check "a file in $export" cp "$work/frozen" "$M/$export/file"
        check "and a snapshot" "$cairn" snapshot create "$M/$export" s
    done
    check "a tenant reads no other's snapshot, and nobody changes one" hostile snapshots
    check "the snapshot is as it was" cmp "$work/frozen" "$M/victim/.snap/s/file"
    for export in victim intruder; do check "that of $export is removed" "$cairn" snapshot rm "$M/$export" s --yes; done
fi
if wants races; then
    check "changes of one chunk race in three tables" hostile races "${RACES:-300}"
    check "no member was reported" eval '! grep member.out_of_sync "$D"/c?/log'
fi
if wants shards; then
    check "a chunk in two shards or two tables is refused" hostile shards 100
    check "no copy was out of sync" eval '! grep -E "table.update.* (syncing|offline)=[1-9]" "$D"/c?/log'
    check "a drain brings two chunks of one id together, and ends" timeout 120 "$cairn" server drain c3 --wait
    check "they have met" grep -q chunk.refused "$D"/c?/log
    check "all shards have their copies" wait_for 30 all_copies
    check "the server comes back" "$cairn" server activate c3
fi
if wants work; then
    check "small requests cause little work" hostile work
    check "and little memory" test "$(peak_mib m)" -lt 400
fi
wants chunks && check "a file's chunks are limited" hostile chunks
wants groups && check "permissions are checked quickly" hostile groups 1000
wants opens && check "so are a client's open files" hostile opens
wants jobs && check "and its jobs, whatever its uid" hostile jobs 16
wants sequence && check "the last sequence number is refused" hostile sequence

if wants replies; then
    before_mib=$(peak_mib c)
    check "it asks for 64 GiB, and reads nothing" begins replies 16
    check "others are served" works second
    check "no chunkserver has taken much more than the limit of 128 MiB" test "$(peak_mib c)" -lt $((before_mib + 220))
    kill $attacker
fi

if wants silence; then
    check "two tenants have sessions" begins silence
    for export in silent silent-reader; do check "a file in $export" "$cairn" cp "$0" "cairn:/$export/file"; done
    "$cairn" dev kill m1 > /dev/null && "$cairn" dev start m1 > /dev/null
    check "they tell the new leader nothing, and hold up no file outside" timeout 25 sh -c 'echo third >> "$0" && sync "$0"' "$old"
    for export in silent silent-reader; do sh -c 'echo a > "$0" && sync "$0"' "$M/$export/file" & done
    check "the progress of a reader counts for nothing" wait_for 60 grep -q 'silent-reader has ended' "$work/attack.out"
    check "health names the writer" wait_for 20 eval '"$cairn" health | grep "CLIENT_AWAITED.* client silent holds;"'
    check "which still has its session" eval '! grep "silent has ended" "$work/attack.out"'
    kill $attacker
fi
wait
check "the cluster works" works last
if wants demoted; then check "only at a primary does a client start jobs" hostile demoted; fi
