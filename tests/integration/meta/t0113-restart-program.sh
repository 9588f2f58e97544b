#!/bin/bash
# R31: a metaserver starts again after damage to its database, also when an upgrade has replaced or removed its program.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0113-restart-program
cluster_up --meta 1 --chunk 2
"$cairn" dev kill --dir "$D" m1 > /dev/null
program=$work/cairn-metaserver
cp "$build/metaserver/cairn-metaserver" "$program"
"$program" --config "$D/m1/metaserver.conf" >> "$D/m1/log" 2>&1 &
pid=$!
starts() { grep -c meta.start "$D/m1/log"; }
survives() {
    local before=$(starts)
    truncate -s 0 "$D/m1/data/database/data.mdb"
    timeout 20 mkdir "$M/$1" && wait_for 20 eval '[ "$(starts)" -gt $before ]' && timeout 20 sync "$M/$1"
}
check "it runs" wait_for 20 "$cairn" fsck --cluster "$D"
cp "$program" "$program.new" && mv "$program.new" "$program"
check "with a new program" survives replaced
rm "$program"
check "with no program" survives removed
check "and once more" survives again
timeout 30 "$cairn" umount "$M"
kill $pid
wait $pid
check "it stops cleanly" test $? = 0
