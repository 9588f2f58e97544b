#!/bin/bash
# R9, R24: a big checkpoint goes to a wiped metaserver while names are made: nobody is elected, the p99 of creates
# is printed quiet and during; with connections that break all the time it goes on at the offset. R17: of a damaged newest
# checkpoint the older one is taken, with the log behind it. R11: killed while it rebuilds its database after a
# power cut. NAMES=3000000 for the long form. The release build, for the figures.
CAIRN_BUILD=${CAIRN_BUILD:-${CAIRN_RELEASE:-}}
[ -n "$CAIRN_BUILD" ] || unset CAIRN_BUILD
. "$(dirname "$0")/../../lib/integration.sh"
begin t0014-meta-snapshot
. "$(dirname "$0")/metas.sh"
load=$build/tests/lib/load-names
[ -x "$load" ] || { echo "not ok $test_name: make check-programs first"; exit 1; }
NAMES=${NAMES:-300000}
patience=$((60 + NAMES / 5000)) # seconds for a step that reads or writes the whole state
# A longer election than usual: a blocked leader shows all the same, a busy machine does not.
metas_begin --checkpoint-log 8MiB --election 1500ms
for i in 1 2 3; do meta_start $i; done
metas_mount
wait_for 20 mkdir "$M/first"
seed=${SEED:-$RANDOM}; RANDOM=$seed

lead=$(leader)
check "an early checkpoint" "$cairn" meta checkpoint --cluster "$addresses" --node "m$lead"
first=$(cd "$work/m$lead/checkpoints" && ls ./*.ckpt | head -1)
cp "$work/m$lead/checkpoints/$first" "$work/first.ckpt"

late=$(( $(leader) % 3 + 1 ))
meta_end $late 9; rm -rf "$work/m$late"
begun=$SECONDS
check "$NAMES names are made" timeout $((300 + NAMES / 1000)) "$load" "$addresses" names "$NAMES"
echo "# $NAMES names in $((SECONDS - begun)) s"
lead=$(leader)
check "a checkpoint was made" wait_for $patience grep -aq checkpoint.done "$work/m$lead.log"
sleep 2
elections() { cat "$work/m$lead.log" "$work/m$((6 - lead - late)).log" | grep -ac raft.role; }
before=$(elections)
quiet=$(timeout 60 "$load" "$addresses" quiet latency 4000 "$work/never")
: > "$work/m$late.log"; meta_start $late --snapshot-rate 1MiB
timeout $((2 * patience)) "$load" "$addresses" during latency 100000 "$work/stop" > "$work/during" 2>&1 & measurer=$!
check "the wiped one is refilled" wait_for $patience grep -aq snapshot.installed "$work/m$late.log"
touch "$work/stop"
if wait $measurer; then ok "creates went on"; else not_ok "creates went on"; fi
after=$(elections)
echo "# creates quiet:  $quiet"
echo "# creates during: $(cat "$work/during")"
grep -ao 'snapshot.installed.*' "$work/m$late.log" | sed 's/^/# /'
check "nobody was elected meanwhile" test "$before" = "$after"
check "it took as long as the rate says" python3 -c "
import re
bytes, ms = map(int, re.search(r'bytes=(\d+) ms=(\d+)', open('$work/m$late.log', errors='replace').read()).groups())
assert ms >= (bytes - (1 << 20)) / 1048.576 * 0.9, (bytes, ms)"

# while all connections to the leader break after each piece
listing() { (cd "$M" && find . -mindepth 1 | sort | sha256sum) > "$work/$1"; }
meta_end $late 9; rm -rf "$work/m$late"; : > "$work/m$late.log"
lead=$(leader)
meta_start $late --snapshot-rate 1MiB
fetched() { cat "$work/m$late"/checkpoints/* | wc -c; }
has_grown() { fetched >> "$work/sizes"; [ "$(tail -1 "$work/sizes")" -gt "$1" ]; }
(for _ in 1 2 3; do wait_for $patience has_grown "$(fetched 2> /dev/null)"; ss -K dst 127.0.0.1 dport = ":$((port + lead))"; done) > "$work/broken" 2>&1 & breaker=$!
check "refilled over connections that break" wait_for $patience grep -aq snapshot.installed "$work/m$late.log"
grep -ao 'snapshot.installed.*' "$work/m$late.log" | sed 's/^/# /'
wait $breaker
if grep -q ESTAB "$work/broken"; then
    check "it went on at the offset" sh -c "sort -nc '$work/sizes' && [ \$(sort -u '$work/sizes' | grep -cv '^0$') -ge 2 ]"
else
    skip "going on at the offset" "this kernel breaks no connections (ss -K)"
fi
check "it was one fetch" test "$(grep -ac 'snapshot.fetch ' "$work/m$late.log")" = 1
meta_end $late 15
: > "$work/m$late.log"; meta_start $late
settled() { grep -aq meta.start "$work/m$late.log" && timeout 5 mkdir "$M/s$RANDOM"; }
check "and it starts from that" wait_for $patience settled

# two checkpoints of its own; the newest is damaged, and the kernel that knew the database is gone
ckpts() { ls "$work/m$late/checkpoints" | grep -c ckpt; }
check "more names" timeout $((3 * patience)) "$load" "$addresses" more 250000
two() { [ "$(ckpts)" = 2 ] && [ "$(grep -ac checkpoint.done "$work/m$late.log")" -ge 2 ]; }
# A slow disk ends the first so late that too little log is left for a second. A large state waits for more log.
for round in 1 2 3 4; do
    wait_for 15 two && break
    timeout $((3 * patience)) "$load" "$addresses" "more$round" $((100000 + ${NAMES:-0} / 2)) > "$work/step.out" 2>&1
done
check "two checkpoints are kept" wait_for $patience two
meta_end $late 9
listing before
python3 - "$work/m$late" <<'P'
import os, sys
directory = sys.argv[1] + '/checkpoints'
newest = max((n for n in os.listdir(directory) if n.endswith('.ckpt')), key=lambda n: int(n.split('-')[1]))
with open(f'{directory}/{newest}', 'r+b') as f:
    f.seek(os.path.getsize(f.name) // 2); byte = f.read(1); f.seek(-1, 1); f.write(bytes([byte[0] ^ 16]))
open(sys.argv[1] + '/database.state', 'w').write('open boot=another mount=0\n')
P
: > "$work/m$late.log"; meta_start $late
check "it starts from the older one" wait_for $patience grep -aq meta.start "$work/m$late.log"
check "it found the newest damaged" grep -aq checkpoint.bad "$work/m$late.log"
check "the log behind the older one was there" bash -c "! grep -aqE 'snapshot.fetch|log is damaged' '$work/m$late.log' '$work/m$late.err'"
# It cannot lead before it has applied its log, which takes a while in the long form.
leads() { "$cairn" meta transfer "m$late" --cluster "$addresses" && touch "$M/first" && [ "$(leader)" = "$late" ]; }
equal_at_late() { wait_for $patience leads && listing now && cmp "$work/before" "$work/now"; }
check "it leads and has all names" equal_at_late

# power cut, and killed again and again while it builds the database anew
meta_end $late 9
rebuilds=0
for round in 1 2 3 4 5 6; do
    sed -i 's/boot=[^ ]*/boot=another/' "$work/m$late/database.state"
    : > "$work/m$late.log"; meta_start $late
    wait_for 10 grep -aq database.rebuild "$work/m$late.log" && rebuilds=$((rebuilds + 1))
    sleep 0.$((RANDOM % 80 + 10))
    grep -aq meta.start "$work/m$late.log" && done_early=$((${done_early:-0} + 1))
    meta_end $late 9
done
echo "# killed in $rebuilds rebuilds, ${done_early:-0} of them had ended (seed=$seed)"
check "each start built it anew" test $rebuilds = 6
: > "$work/m$late.log"; meta_start $late
check "the next one ends" wait_for $patience grep -aq meta.start "$work/m$late.log"
check "it leads and has all names" equal_at_late

# Only a checkpoint from before the log's first entry is left: what was between them is not here
meta_end $late 9
rm "$work/m$late"/checkpoints/*.ckpt
cp "$work/first.ckpt" "$work/m$late/checkpoints/$first"
sed -i 's/boot=[^ ]*/boot=another/' "$work/m$late/database.state"
: > "$work/m$late.log"; meta_start $late
check "a checkpoint that does not reach the log is refused" wait_for 20 grep -aq 'no valid checkpoint for a log' "$work/m$late.err"
meta_end $late 9
check "and nothing was answered from it" bash -c "! grep -aq meta.start '$work/m$late.log'"
