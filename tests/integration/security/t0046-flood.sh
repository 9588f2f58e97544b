#!/bin/bash
# S7: strangers at every port send garbage, say nothing, or send very slowly. Meanwhile clients get in and work, the daemons' memory
# has a limit, and their logs do not fill up.   usage: t0046-flood.sh [SECONDS=20]
. "$(dirname "$0")/../../lib/integration.sh"
seconds=${1:-20}
begin t0046-flood
# AddressSanitizer keeps what was freed, up to 256 MiB: that is not the daemons' memory.
[ -z "${ASAN_OPTIONS:-}" ] || export ASAN_OPTIONS=$ASAN_OPTIONS:quarantine_size_mb=16
cluster_up
value() { sed -n "s/^$1 = //p" "$D/cluster.ini"; }
ports="$(seq "$(value meta_port)" $(($(value meta_port) + $(value meta) - 1))) $(seq "$(value chunk_port)" $(($(value chunk_port) + $(value chunk) - 1)))"
daemons() { pgrep -f "cairn-(meta|chunk)server.*$work"; }
largest_kib() { for pid in $(daemons); do sed -n 's/^VmHWM:[^0-9]*\([0-9]*\).*/\1/p' "/proc/$pid/status"; done | sort -n | tail -1; }
log_lines() { cat "$D"/*/log | wc -l; }
# Each time new connections to all of them, and new data.
works() {
    timeout 10 "$cairn" status --cluster "$D" &&
        timeout 10 "$cairn" cp --cluster "$D" "$work/data" "cairn:/copy.$1" &&
        timeout 10 dd if="$work/data" of="$M/file.$1" conv=fsync && cmp "$work/data" "$M/copy.$1"
}
head -c 3000000 /dev/urandom > "$work/data"
check "it works before" works before
before_kib=$(largest_kib) before_lines=$(log_lines)
# shellcheck disable=SC2086 # a word for each port
nice python3 "$here/flood.py" "$work/stop" $ports > "$work/flood.out" 2>&1 &
flood=$!
end=$((SECONDS + seconds)) rounds=0 failed=0 longest=0
while [ $SECONDS -lt $end ]; do
    began=$SECONDS rounds=$((rounds + 1))
    works $((rounds % 20)) > "$work/round.out" 2>&1 || { failed=$((failed + 1)); tail -3 "$work/round.out" | sed 's/^/# /'; }
    [ $((SECONDS - began)) -le $longest ] || longest=$((SECONDS - began))
done
after_kib=$(largest_kib) after_lines=$(log_lines)
touch "$work/stop"
check "the flood went on until the end" wait $flood
sed 's/^/# /' "$work/flood.out"
echo "# $rounds rounds of clients, $failed failed, the longest took $longest s; memory of the largest daemon: $before_kib KiB, then $after_kib KiB; $((after_lines - before_lines)) lines in the logs"
check "clients get in and work" test $failed -eq 0 -a $rounds -gt 1
check "memory has a limit" test $((after_kib - before_kib)) -lt $((100 << 10))
check "the logs do not fill up" test $((after_lines - before_lines)) -lt $((200 + 20 * seconds))
