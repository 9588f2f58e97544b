#!/bin/bash
# A cluster of the last release, built from the repository's history, is upgraded to this tree under load from an old and a new mount:
# daemons in random order, forth and back. ROUNDS= of forth and back, SEED= of the order, LAST_COMMIT= for another start.
# All machines lose power before the finish. Both releases have the same level; t0076 raises one.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0082-last-release
last=${CAIRN_LAST:-$work/last}
[ -x "$last/tools/cairn" ] || "$lib/last_release.sh" "$last" > /dev/null || { not_ok "the last release is built"; exit 1; }
old=$last/tools/cairn new=$cairn
. "$here/rolling.sh"
"$old" --version | sed 's/^/# from /'

start_load() { # DIRECTORY
    rm -f "$work/stop" && mkdir "$M/$1"
    python3 "$here/steady_load.py" "$M/$1" "$second/$1" "$work/stop" "$work/manifest.$1" > "$work/load.out" 2>&1 &
    load=$!
    wait_for 30 test -e "$M/$1/b/5"
}
stop_load() {
    sleep 1 && touch "$work/stop"
    check "no call has failed, on the old mount or the new one" wait $load
    sed 's/^[^#]/# &/' "$work/load.out"
}
seq 2000 > "$work/synced"
# Each mount appends to a synced log. The old one, at $M, does not sync at the close, and its host loses power, too.
lose_ends() { # NAME TOOL-OF-THAT-MOUNT
    cp "$work/synced" "$M/$1.1" && cp "$work/synced" "$second/$1.2" && sync "$M/$1.1" "$second/$1.2"
    seq 5000 >> "$second/$1.2" && seq 5000 >> "$M/$1.1"
    cut_power
    umount -l "$M" 2> /dev/null
    "$new" dev start --dir "$D" "${servers[@]}" && wait_for 60 is_whole && "$2" dev start --dir "$D" mount
}
logs_go_on() { # NAME
    for log in "$M/$1".{1,2}; do
        cat "$log" > "$work/read" && cmp -n "$(wc -c < "$work/read")" "$work/read" <(seq 2000; seq 5000) &&
            cmp -n "$(wc -c < "$work/synced")" "$work/synced" "$log" && echo more >> "$log" && sync "$log" || return
    done
}
# D43: the new mount takes a directory over, in which the old one has appended without a sync. The chunkservers are stopped, so a rename
# that syncs cannot end. An unmount of the writer would sync the file, so a third mount takes its delegation away, and ends.
rename_syncs() {
    local third=$work/third waits
    mkdir "$third" && "$new" mount "$D" "$third" && echo more >> "$M/resting/2" && : >> "$third/resting/2" && cat "$third/resting/2" &&
        "$new" umount "$third" && sleep 0.2 && chmod g+w "$second"/resting/{6,7,8,9} || return
    xargs kill -STOP < <(cat "$D"/c?/pid)
    mv "$second"/resting/{2,3} &
    sleep 1
    kill -0 $!; waits=$?
    xargs kill -CONT < <(cat "$D"/c?/pid)
    wait $! && [ $waits = 0 ]
}
# A record that ends with its own CRC-32 keeps the CRC of its block. Each file has 64 of them.
write_records() { # TEXT
    python3 - "$M" "$1" << 'P'
import os, sys, zlib
record = sys.argv[2].encode().ljust(60)
for number in range(20):
    with open(os.open(f'{sys.argv[1]}/records.{number}', os.O_WRONLY | os.O_CREAT), 'wb') as file:
        file.write((record + zlib.crc32(record).to_bytes(4, 'little')) * 64)
        file.flush()
        os.fsync(file.fileno())
P
}
resyncs_records() { # TOOL-OF-THE-SOURCES TOOL-OF-THE-RETURNING-SERVER
    roll "$1" c1 c2 && write_records "outdated" && stop c3 && write_records "current" &&
        "$2" dev start --dir "$D" c3 && wait_for 60 is_whole && grep -rq "current" "$D"/c3/data/2-* && ! grep -r "outdated" "$D"/c?/data/2-*
}
# Each copy of a chunk, with the number of its inode on the disk.
copies() { find "$D"/c[0-9]/data -path '*/[0-9]*-*/*' -not -path '*/trash/*' -type f -printf '%p %i\n' | sort; }

own_disk || { echo "ok $test_name # skipped: no loop devices"; exit 0; }
cairn=$old
few_shards 64 --chunk 3
cluster_up
studio7() { CAIRN_KEY=$key "$1" ls cairn:/ --cluster "$(paste -sd, "$D/metaservers")"; } # TOOL
key=$("$old" client add studio7 --print-key --cluster "$D")
check "a workstation uses the old cluster, and is switched off" studio7 "$old"
check "a new mount works with old servers" "$new" mount "$D" "$second"
mkdir "$M/resting" && for n in $(seq 100); do echo "$n" > "$M/resting/$n"; done && sync "$M"/resting/*
copies > "$work/copies"
start_load rolled
for round in $(seq "${ROUNDS:-1}"); do
    check "round $round: forth" roll "$new" "${servers[@]}"
    check "round $round: back" roll "$old" "${servers[@]}"
done
check "forth again, to stay" roll "$new" "${servers[@]}"
stop_load
check "a rename over a file syncs what an old mount has written" rename_syncs
check "the power is cut before the finish" lose_ends before "$old"
check "the new mount has lost nothing" eval 'sync "$second" && cmp "$M/before.2" <(seq 2000; seq 5000)'
check "P11: the logs go on" wait_for 30 logs_go_on before
check "no file is damaged" "$new" damage ls --cluster "$D"
check "D59: an old source resyncs records to a new server" resyncs_records "$old" "$new"
check "D59: and a new source to an old server" resyncs_records "$new" "$old"
check "the last old server is upgraded" roll "$new" c3
check "nothing is left to finish" says "already use the formats" "$new" upgrade finish --yes
check "the workstation is switched on, and works" studio7 "$old"
check "no chunk has moved" eval '[ "$(wc -l < "$work/copies")" -ge 200 ] && ! copies | comm -23 "$work/copies" - | grep . && ! grep -F slots.replace "$D"/m?/log'

"$old" umount "$M"
"$new" umount "$second"
cairn=$new
check "all stops" cluster_down
cluster_up
check "nothing that was fsynced is lost" python3 "$here/steady_load.py" --verify "$M/rolled" "$work/manifest.rolled"
check "the metadata is sound" "$new" fsck --cluster "$D"

# The last release has raised the level just now, so checkpoint and log begin at a level that this tree does not apply.
. "$lib/archives.sh"
unpack "$top/tests/golden/releases/0.8.1.tar.xz"
check "the last release finishes an upgrade" eval '"$old" dev up --dir "$D" && wait_for 60 "$old" upgrade finish --yes'
truncate -s 0 "$D"/m?/log
has_checkpointed() { [ "$(grep -l checkpoint.done "$D"/m?/log | wc -l)" = 3 ]; }
check "this tree follows at once, without a migration" eval 'roll "$new" m1 m2 m3 && ! grep meta.outdated "$D"/m?/log'
check "R29: and writes checkpoints of its own" wait_for 30 has_checkpointed
cluster_down
rm -r "$D"/m[12]/data/database* "$D/m3/data"
cluster_up
check "so it can rebuild its databases" is_as_listed
check "and an empty metaserver is sent no outdated entry" wait_for 30 has_three_voters

# Without its database, a metaserver is outdated. A leader of the last release would send it the old log.
unpack "$top/tests/golden/releases/0.8.1.tar.xz"
check "the last release finishes that upgrade again" eval '"$old" dev up --dir "$D" && wait_for 60 "$old" upgrade finish --yes'
"$old" dev kill m1 > /dev/null && rm "$D/m1/data/database.state" && "$new" dev start m1 > /dev/null
refuse "an outdated metaserver is not emptied beside it" 7 'run an earlier release: m2 m3' "$new" upgrade finish --yes
