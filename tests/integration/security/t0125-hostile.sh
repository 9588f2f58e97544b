#!/bin/bash
# P8, P9: well-formed requests of every kind with odd values, from each kind of key. An honest mount in another export works meanwhile.
# REQUESTS= sets their number, SEED= the lot.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0125-hostile
requests=${REQUESTS:-20000}
memory_mib=400 # of any daemon at any time, with the sanitizers' own
export ASAN_OPTIONS=${ASAN_OPTIONS:-}:quarantine_size_mb=16 CAIRN_CLUSTER=$D CAIRN_DEV=$D
few_shards 64 --meta 3 --chunk 3
cluster_up
exec < /dev/null
daemons() { cat "$D"/[cm][0-9]*/pid; }
started=$(daemons)
all_live() { [ "$(daemons)" = "$started" ] && kill -0 $started; }
peak_mib() { for pid in $started; do awk '/^VmHWM/ { print int($2 / 1024) }' "/proc/$pid/status"; done | sort -n | tail -1; }
attack() { "$build/tests/integration/security/hostile" "$D" "$@" > "$work/attack.out" 2>&1; }
attack_ends() { check "$1" attack "${@:2}"; sed 's/^/# /' "$work/attack.out"; }

mkdir "$M/cold" && head -c 2M /dev/urandom | dd of="$M/cold/file" conv=fsync status=none
check "a cold table, for forged stripes" timeout 60 "$cairn" storage set "$M/cold" --cold 2+1 --after 0 --force --wait
mkdir "$work/honest"
key=$("$cairn" client add honest --only /honest --print-key 2> /dev/null)
check "an honest mount" env CAIRN_KEY="$key" "$cairn" mount "${key%%/*}" "$work/honest"
LIMIT=45 python3 "$lib/longest_call.py" "$work/honest" "$work/stop" "$work/calls" > "$work/honest.out" 2>&1 &
honest=$!

attack_ends "$requests requests of confined keys" confined "$requests"
touch "$work/stop"
wait $honest
check "the honest mount has seen no error, and has not waited 45 s" test $? = 0
sed 's/^/# /' "$work/honest.out"
check "no daemon has ended" all_live
echo "# the largest daemon had $(peak_mib) MiB"
check "none has taken $memory_mib MiB" test "$(peak_mib)" -lt $memory_mib
# The table is logged once a second, and a copy can be back sooner. A report also tells its cause.
check "no member was reported" eval '! grep member.out_of_sync "$D"/c?/log'
check "no copy was ever out of sync" eval '! grep -E "table.update.* (syncing|offline)=[1-9]" "$D"/c?/log'
check "the logs are not flooded" test "$(cat "$D"/[cm]?/log | grep -c ' warn \| error ')" -lt $((200 + 10 * SECONDS))
# It has told the leader of chunks that it never wrote. Its files are then damaged, which is its own affair.
for name in tenant neighbour squashed reader; do "$cairn" client rm $name --yes > /dev/null; done
check "its export can be removed" "$cairn" rm -r cairn:/tenant
check "and purged" purge_trash
# A writer that calls itself reverted is believed, and that warning lasts a day.
is_otherwise_healthy() { "$cairn" health > "$work/health"; [ $? -le 1 ] && ! sed 1d "$work/health" | grep -v '^CLIENT_REVERTED '; }
check "health has no other complaint" wait_for 60 is_otherwise_healthy
check "all shards have their copies" all_copies
check "fsck is clean" "$cairn" fsck
"$cairn" umount "$work/honest" > /dev/null

# These keys may ruin the cluster. But no entry of theirs may keep a metaserver from starting.
"$cairn" umount "$M" > /dev/null
attack_ends "$((requests / 4)) requests of keys that may change all" unconfined $((requests / 4))
check "fsck is clean again" "$cairn" fsck
"$cairn" dev kill all > /dev/null
rm -r "$D"/m?/data/database
check "the metaservers start again" "$cairn" dev start m1 m2 m3
check "and build the state anew" wait_for 60 "$cairn" fsck
