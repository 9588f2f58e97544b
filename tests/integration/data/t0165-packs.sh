#!/bin/bash
# P4, D23: small files share packs. Bits flip anywhere in these, also in their tables, and a whole pack vanishes. One scrub finds and
# repairs all. When the files are removed, their space comes back.
# FILES=20000 FLIPS=5000 for the long form; SEED= repeats it.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0165-packs
few_shards 16 --meta 1 --chunk 2
cluster_up
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
exec < /dev/null
files=${FILES:-400} flips=${FLIPS:-100}
mkdir "$work/files"
python3 -c "
import os
for n in range($files): open(f'$work/files/{n}', 'wb').write(os.urandom(1 + n * 7919 % 20000))"
are_whole() { python3 "$here/rot.py" "$D" | grep " $files chunks, 0 faults"; }
rot() { python3 "$here/rot_packs.py" "$D" "$@" | sed 's/^/# /'; ! are_whole; }
is_repaired() { timeout 900 "$cairn" scrub --wait && wait_for 60 all_copies && are_whole; }
packed_kib() { du -skc "$D"/c?/data/packed | awk 'END { print $1 }'; }

check "small files are copied" "$cairn" cp -q -r "$work/files" cairn:/
check "and packed" test "$(find "$D"/c?/data -path '*/2-*/*' | wc -l)" -lt $((files / 10))
check "a scrub of good packs raises no alarm" eval 'is_repaired && "$cairn" health'
rot "$flips" head || not_ok "single heads are spoilt"
check "a scrub mends single heads" is_repaired
check "and health names the disks" wait_for 20 eval '"$cairn" health | grep ROTTING'
rot "$flips" head heads block anywhere || not_ok "the packs are spoilt"
check "a scrub repairs flips anywhere" is_repaired
check "a pack vanishes" rm "$D/c1/data/packed/00000001"
check "a scrub brings its chunks back" is_repaired
check "all files are equal" diff -r "$work/files" "$M/files"

taken=$(packed_kib)
rm -r "$M/files" && purge_trash
check "nine tenths of the space come back" wait_for 300 eval '[ "$(packed_kib)" -lt $((taken / 10)) ]'
