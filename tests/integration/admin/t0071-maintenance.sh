#!/bin/bash
# The leader decides a maintenance. Of requests that come together it grants one. The guide's rolling reboot, run for all servers
# at once and under load: they take turns, no shard is ever unavailable, and no call fails.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0071-maintenance
few_shards 64
cluster_up
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
check "the cluster is whole" wait_for 30 "$cairn" health

for n in 1 2 3 4; do "$cairn" server maintenance c$n > "$work/asked.$n" 2>&1 & asks[n]=$!; done
granted=() codes=
for n in 1 2 3 4; do wait "${asks[n]}"; code=$?; codes+=$code; [ $code != 0 ] || granted+=("c$n"); done
check "of four at once one is granted ($codes)" test "${#granted[@]} ${codes//[07]/}" = "1 "
other=c$((${granted[0]#c} % 4 + 1))
refuse "the next one is told why not" 7 "because ${granted[0]} is in maintenance" "$cairn" server maintenance "$other"
check "an operator can insist" "$cairn" server maintenance "$other" --force
check "both end" "$cairn" server maintenance "${granted[0]}" "$other" --off
refuse "what is never safe is not waited for" 7 "no other disk has a replica" "$cairn" server maintenance c1 c2 --wait

reboot() {
    "$cairn" server maintenance "$1" --wait && mkdir "$work/turn" && "$cairn" dev kill "$1" &&
        wait_for 30 is_away "$1" && test "$(status_value replicas.unavailable)" = 0 && "$cairn" health &&
        "$cairn" dev start "$1" && rmdir "$work/turn" && "$cairn" server maintenance "$1" --off --wait
}
is_away() { "$cairn" health | grep "MAINTENANCE  $1 is offline"; }
python3 "$lib/longest_call.py" "$M" "$work/stop" "$work/calls" > "$work/longest" 2>&1 & writer=$!
export -f reboot is_away wait_for status_value status_json; export cairn work D
for n in 1 2 3 4; do timeout 120 bash -c "reboot c$n" > "$work/reboot.$n" 2>&1 & asks[n]=$!; done
for n in 1 2 3 4; do
    if wait "${asks[n]}"; then ok "c$n had its turn"; else tail -5 "$work/reboot.$n" | sed 's/^/# /'; not_ok "c$n had its turn"; fi
done
check "all copies are in sync at once" all_copies
touch "$work/stop"
check "no call failed or took 8 s" wait $writer
sed 's/^/# /' "$work/longest"
check "nothing was rebuilt" bash -c "! grep slots.replace '$D'/m?/log"
