#!/bin/bash
# P1: kill -9 of all daemons in the middle of a writer that fsyncs file after file into a manifest on
# another file system: every file of the manifest is there with its sha256. ROUNDS=20 for the long form.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0004-kill-all
ROUNDS=${ROUNDS:-3}
cluster_up
# Until its last thread is gone, a server holds the lock of its directory. No fork, which would give it time.
has_ended() {
    local stat
    { read -ra stat < "/proc/$1/stat"; } 2> /dev/null || return 0
    [[ ${stat[2]} = [ZX] && ${stat[19]} -le 1 ]]
}
lost=0 total=0 left=0
for round in $(seq "$ROUNDS"); do
    python3 "$lib/manifest_writer.py" "$M" "$work/manifest" "$round" > "$work/writer.out" 2>&1 &
    writer=$!
    wait_for 60 grep -s "^/w$round/" "$work/manifest"
    sleep $((2 + round % 2))
    servers=$(cat "$D"/[cm][0-9]*/pid)
    "$cairn" dev kill --dir "$D" all > /dev/null 2>&1
    for pid in $servers; do has_ended "$pid" || left=$((left + 1)); done
    kill -9 $writer 2> /dev/null; wait $writer 2> /dev/null
    umount -l "$M" 2> /dev/null
    cluster_up
    result=$(timeout 120 python3 "$lib/manifest_check.py" "$M" "$work/manifest") || { echo "# round $round: $result"; lost=$((lost + 1)); }
    total=$(wc -l < "$work/manifest")
done
echo "# $ROUNDS rounds, $total files fsynced and found"
check "no fsynced file lost in $ROUNDS rounds" test $lost -eq 0
check "no server has outlived the command that killed it" test $left -eq 0
check "the manifest is not empty" test "$total" -gt "$ROUNDS"
cluster_down
