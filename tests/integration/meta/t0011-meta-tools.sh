#!/bin/bash
# The tools of the metaservers: who they are, checkpoints on demand, handing over the leadership;
# cairn-inspect on what they leave on the disk (R17: clean, torn and rotten are told apart); fsck; a
# dump of the namespace.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0011-meta-tools

meta() { timeout 60 "$cairn" meta "$@" --cluster "$D"; }
members() { meta ls -o json | python3 -c "
import json,sys
v=json.load(sys.stdin)
print($1)"; }
other_than() { for m in 1 2 3; do [ "$m" != "$1" ] && echo "$m" && return; done; }

cluster_up --meta 3 --chunk 2
mkdir "$M/a"
for i in $(seq 50); do echo "$i" > "$M/a/f$i"; done

# ---- meta ls ----
check "ls shows three members and one leader" bash -c "
    timeout 20 '$cairn' meta ls --cluster '$D' > '$work/ls' && cat '$work/ls' &&
    [ \$(grep -c '^m[123] ' '$work/ls') = 3 ] && [ \$(grep -c ' leader ' '$work/ls') = 1 ] &&
    [ \$(grep -c ' follower ' '$work/ls') = 2 ]"
caught_up() { [ "$(members "max(m['lag'] for m in v['members'])")" = 0 ]; }
check "all catch up" wait_for 20 caught_up

# ---- one that says nothing, as behind a pulled cable ----
leader=$(members "v['leader']")
follower=$(other_than "$leader")
kill -STOP "$(cat "$D/m$follower/pid")"
check "the leader misses it" wait_for 20 bash -c "'$cairn' health --cluster '$D' | grep -q 'META_DOWN  m$follower'"
begun=$(date +%s%N)
"$cairn" health --cluster "$D" > /dev/null
took_ms=$((($(date +%s%N) - begun) / 1000000))
echo "# cairn health took $took_ms ms"
check "health does not wait for it" test $took_ms -lt 2000 # 2 s are waited for an answer
kill -CONT "$(cat "$D/m$follower/pid")"
check "it is back" wait_for 20 caught_up

# ---- meta checkpoint ----
check "the leader writes a checkpoint" bash -c "
    timeout 60 '$cairn' meta checkpoint --cluster '$D' -o json > '$work/cp' && cat '$work/cp' &&
    python3 -c \"
import json,os
v=json.load(open('$work/cp'))
assert v['node'] == $leader and v['written'], v
f='$D/m$leader/data/checkpoints/checkpoint-%d-%d.ckpt' % (v['index'], v['term'])
assert os.path.getsize(f) == v['bytes'], f\""
touch "$M/a/later"
check "a follower writes its own" bash -c "
    timeout 60 '$cairn' meta checkpoint --node m$follower --cluster '$D' | tee '$work/cp' |
    grep -E '^m$follower (wrote a|has a) checkpoint'"
refuse "an unknown member" 3 'cairn meta ls' "$cairn" meta checkpoint --node m9 --cluster "$D"
check "status tells the age" bash -c "
    timeout 20 '$cairn' status --cluster '$D' | grep -E 'checkpoint [0-9.]+ s ago \([0-9.]+ s\)'"

# ---- a failed checkpoint is an error with its fix ----
# The daemon holds the directory open: in a removed one every new file fails, as on a failing disk.
data=$D/m$follower/data
mv "$data/checkpoints" "$work/kept" && mkdir "$data/checkpoints" && rm -rf "$work/kept"
touch "$M/a/again"
sleep 0.5
"$cairn" meta checkpoint --node "m$follower" --cluster "$D" > "$work/failed" 2>&1
code=$?
check "it says that no checkpoint was written" bash -c "cat '$work/failed'; [ $code = 1 -o $code = 3 ] &&
    grep 'm$follower could not write a checkpoint' '$work/failed'"
refuse "health is an error" 2 "CHECKPOINT_FAILED  m$follower: .*restart that metaserver" \
    "$cairn" health --cluster "$D"
check "ls marks it" bash -c "timeout 20 '$cairn' meta ls --cluster '$D' | grep -E '^m$follower .*FAILED'"
check "the daemon is started again" bash -c "
    '$cairn' dev kill --dir '$D' m$follower && '$cairn' dev start --dir '$D' m$follower"
check "and writes one" wait_for 20 meta checkpoint --node "m$follower"
healthy() { [ "$(timeout 20 "$cairn" health --cluster "$D")" = HEALTH_OK ]; }
check "health is good again" wait_for 30 healthy

# ---- meta transfer ----
leader=$(members "v['leader']")
to=$(other_than "$leader")
# It may be the one that was just started, which the leader refuses until it has heard it.
check "m$to takes over" wait_for 20 bash -c "timeout 60 '$cairn' meta transfer m$to --cluster '$D' --timeout 30 | grep '^m$to is .* the leader'"
check "it is the leader" test "$(members "v['leader']")" = "$to"
check "again: nothing to do" bash -c "timeout 20 '$cairn' meta transfer m$to --cluster '$D' | grep already"
check "writing goes on" bash -c "echo x > '$M/a/after' && sync '$M/a/after'"
refuse "an unknown member cannot lead" 3 'cairn meta ls' "$cairn" meta transfer m9 --cluster "$D"
down=$(other_than "$to")
# The transfer must begin before the leader misses its successor. So it may take several tries.
fails_to_lead() {
    local term; term=$(status_value meta.term)
    wait_for 20 caught_up && kill -KILL "$(cat "$D/m$down/pid")"
    meta transfer "m$down" --timeout 1
    [ $? = 5 ] && wait_for 5 eval '[ "$(status_value meta.term)" -gt "$term" ]'; local code=$?
    "$cairn" dev start --dir "$D" "m$down"
    return $code
}
check "R30: when the successor dies, the leader begins a new term" wait_for 60 fails_to_lead
check "and writing goes on" bash -c "echo x > '$M/a/after' && sync '$M/a/after'"
check "all have caught up" wait_for 20 caught_up
to=$(members "v['leader']"); down=$(other_than "$to")
check "one is stopped" "$cairn" dev kill --dir "$D" "m$down"
refuse "one that is down cannot lead" 7 'start it first' "$cairn" meta transfer "m$down" --cluster "$D" --timeout 5
third=$((6 - to - down))
check "another one is stopped" "$cairn" dev kill --dir "$D" "m$third"
no_leader() { meta ls; [ $? = 5 ]; }
check "without a majority ls still answers, exit 5" wait_for 20 no_leader
check "all are back" "$cairn" dev start --dir "$D" all

# ---- cairn-inspect while they run ----
inspect=$build/tools/offline/cairn-inspect
verdict() { "$inspect" "$@" -o json | python3 -c "
import json,sys
print([l for l in map(json.loads, sys.stdin) if 'verdict' in l][-1]['verdict'])"; }
for i in $(seq 100); do echo "$i" > "$M/a/g$i"; done &
writer=$!
check "a log in use is clean" test "$(verdict log "$D/m1/data")" = clean
wait $writer
check "checkpoints in use are clean" bash -c "'$inspect' checkpoint '$D/m1/data' | tee '$work/i' && grep -q '^verdict  clean' '$work/i'"
refuse "a database in use" 2 'cairn fsck while the metaserver is running' "$inspect" db "$D/m1/data"

# ---- fsck while the service goes on ----
for i in $(seq 200); do echo "$i" > "$M/a/h$i"; done &
writer=$!
check "fsck during writes finds nothing" bash -c "timeout 60 '$cairn' fsck --cluster '$D' | tee '$work/i' && grep -q 'no errors found' '$work/i'"
check "the writes went on" wait $writer
names_found() { timeout 60 "$cairn" fsck --cluster "$D" -o json | python3 -c "
import json,sys
v=json.load(sys.stdin); assert v['complete'] and not v['findings']; print(v['names'])"; }
sync "$M" # or the last names may still be in the mount's write-behind queue
check "it counts the names" test "$(names_found)" = "$(find "$M" -mindepth 1 | wc -l)"

cluster_down

# ---- cairn-inspect on stopped ones: it changes nothing ----
prints() { find "$D/m1/data" -printf '%p %s %T@ %i\n' | sort; find "$D/m1/data" -type f -print0 | sort -z | xargs -0 sha256sum; }
prints > "$work/before"
check "the log: names of the messages" bash -c "'$inspect' log --entries '$D/m1/data' > '$work/i' && grep -qE 'command *meta_(create|many) ' '$work/i' && tail -1 '$work/i' | grep '^verdict  clean'"
check "the checkpoints with all invariants" "$inspect" checkpoint --check "$D/m1/data"
check "the database" bash -c "'$inspect' db '$D/m1/data' > '$work/i' && cat '$work/i' && grep -qE ' 35[0-9] names' '$work/i' && grep '^verdict  clean' '$work/i'"
prints > "$work/after"
check "nothing was touched" cmp "$work/before" "$work/after"
refuse "no such directory" 2 'try: the data directory' "$inspect" log "$work"
refuse "a wrong word" 2 'try: cairn-inspect' "$inspect" logg "$work"

# ---- damage is told with its place ----
copy() { rm -rf "$work/bad" && cp -a "$D/m1/data" "$work/bad"; }
poke() { # FILE OFFSET: one byte becomes another one
    python3 - "$1" "$2" <<'P'
import sys
f = open(sys.argv[1], 'r+b'); at = int(sys.argv[2]); f.seek(at); b = f.read(1)[0]
f.seek(at); f.write(bytes([b ^ 0xff]))
P
}
field() { "$inspect" log --batches "$work/bad" -o json | python3 -c "
import json,sys
b=[l for l in map(json.loads, sys.stdin) if l['kind'] == 'batch' and l['bytes'] > 0]
print($1)"; }
copy
segment() { ls "$work"/bad/log/log-* | sort | tail -1; }
last=$(field "b[-1]['block']") middle=$(field "b[len(b)//2]['block']")
[ "$(field "b[len(b)//2]['segment']")" = "$(field "b[-1]['segment']")" ] || not_ok "the test's log has one segment"
poke "$(segment)" $((middle * 4096 + 100))
refuse "rot before the end is faulty" 1 "FAULTY from index [0-9]+: segment [0-9]+, block $middle, .*checksum mismatch" "$inspect" log "$work/bad"
copy
dd if=/dev/zero of="$(segment)" bs=4096 seek="$last" count=1 conv=notrunc 2> "$work/dd"
if [ "$(field "b[-1]['block']")" != "$last" ]; then
    check "a last write that is not there is clean or torn, never faulty" bash -c "
        '$inspect' log '$work/bad' > '$work/i'; cat '$work/i'; ! grep FAULTY '$work/i'"
fi
copy
poke "$(segment)" $((middle * 4096))
refuse "a bad stamp costs nothing and is told" 1 'damage in redundant parts' "$inspect" log "$work/bad"
copy
rm "$work"/bad/log/vote
refuse "a vote file that is missing" 1 'vote' "$inspect" log "$work/bad"
copy
checkpoint=$(ls "$work"/bad/checkpoints/*.ckpt | sort | tail -1)
poke "$checkpoint" 100
refuse "a bad block of a checkpoint" 1 'FAULTY: checkpoint .* at byte [0-9]+: block checksum mismatch' "$inspect" checkpoint "$checkpoint"
copy
truncate -s -10 "$checkpoint"
refuse "a checkpoint that ends early" 1 'FAULTY: .*is truncated' "$inspect" checkpoint "$checkpoint"
mkdir "$work/many" && touch "$work"/many/checkpoint-{1..70}-1.ckpt
check "each of 70 checkpoints is read" test "$("$inspect" checkpoint "$work/many" | grep -c '^verdict')" = 70
copy
python3 - "$work/bad/database/data.mdb" <<'P'
import sys
f = open(sys.argv[1], 'r+b'); data = f.read()
assert b'\x01later' in data # in one living page and any number of old ones
other = bytes(a ^ b for a, b in zip(b'later', b'\x41\x06\x71\xdb\x01')) # by the polynomial of CRC-32, so the row keeps its checksum
f.seek(0); f.write(data.replace(b'\x01later', b'\x01' + other))
P
refuse "a changed name in the database" 1 'finding .*not found by look-up' "$inspect" db "$work/bad"
cp -a "$work/bad" "$work/short" && truncate -s 8192 "$work/short/database/data.mdb"
refuse "a truncated database" 1 'file is truncated' "$inspect" db "$work/short"

# ---- fsck tells what is wrong in the leader's state ----
cp "$work/bad/database/data.mdb" "$D/m1/data/database/data.mdb"
# Without its checksum, which would have it made anew.
sed -i 's/^closed sum=[^ ]* /closed /' "$D/m1/data/database.state"
cluster_up
check "m1 leads with a damaged name" meta transfer m1 --timeout 30
refuse "fsck tells it and ends with 1" 1 'finding .*not found by look-up' "$cairn" fsck --cluster "$D"
cluster_down

# ---- a cluster of one metaserver ----
rm -rf "$D"
cluster_up --meta 1 --chunk 1 --replicas 1
check "a lone metaserver leads, and writes go on after a kill" bash -c "
    echo x > '$M/x' && sync '$M/x' && '$cairn' dev kill --dir '$D' m1 && '$cairn' dev start --dir '$D' m1 &&
    echo y > '$M/y' && timeout 20 '$cairn' meta ls --cluster '$D' | grep -E '^m1 .* leader '"

# ---- dump: of a real tree with all there is, online and from a checkpoint ----
cp -a /usr/include/linux/[a-f]* "$M/" && ln "$M/x" "$M/hard" && ln -s ../there "$M/link" && mkfifo "$M/pipe" &&
    mknod "$M/dev" c 1 3 && echo z > "$M/$(printf 'no-\xff-utf8')" && chown 7:8 "$M/y" && chmod 02751 "$M/y" &&
    truncate -s 150M "$M/holes" && printf x | dd of="$M/holes" bs=1 seek=140000000 conv=notrunc 2> "$work/dd" &&
    sync "$M" || not_ok "the tree is made"
check "dump" bash -c "timeout 60 '$cairn' meta dump --cluster '$D' > '$work/d1' && wc -l '$work/d1' && tail -1 '$work/d1' | grep '\"kind\":\"end\"'"
check "it has all names" test "$(grep -c '"kind":"name"' "$work/d1")" = "$(find "$M" -mindepth 1 -printf x | wc -c)"
# The leader may log something of its own between the two, so it can take another try.
is_dump_of_checkpoint() {
    meta dump > "$work/d1" && meta checkpoint && "$inspect" dump "$(ls -t "$D"/m1/data/checkpoints/*.ckpt | head -1)" | cmp - "$work/d1"
}
check "the dump of a checkpoint is the same" wait_for 20 is_dump_of_checkpoint
cluster_down
