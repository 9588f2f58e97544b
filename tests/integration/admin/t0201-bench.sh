#!/bin/bash
# `cairn bench` measures all disks and links, names a slow disk, leaves nothing behind, and says what it could not measure.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0201-bench
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
exec < /dev/null
few_shards 32 --meta 1 --chunk 3
cluster_up
python3 -c "import struct, sys; open(sys.argv[1], 'wb').write(struct.pack('I', 0))" "$work/delay"
"$cairn" dev kill c2 > /dev/null
SLOW_DISK_DIR=$D/c2/data SLOW_DISK_CONTROL=$work/delay LD_PRELOAD=$build/tests/lib/slow_disk.so ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0 \
    "$cairn" dev start c2 > /dev/null
wait_for 60 all_copies
delay() { python3 -c "import os, struct, sys; os.pwrite(os.open(sys.argv[1], os.O_WRONLY), struct.pack('I', $1), 0)" "$work/delay"; }
report_has() { python3 -c "import json, sys; r = json.load(open(sys.argv[1])); assert $1, r" "$work/report"; }
has_no_chunks() { [ -z "$(find "$D"/c?/data -path '*/data/2-*' -type f)" ]; }

check "it measures a cluster" eval '"$cairn" bench --time 100ms -o json > "$work/report"'
check "all disks, links and files" report_has "(len(r['disks']), len(r['links']), r['complete']) == (3, 6, True) and all(all(x.values()) for x in r['disks'] + r['links'] + [r['files']])"
check "no name is left" test -z "$(ls -A "$M")$(find "$D"/c?/data -name bench)$("$cairn" trash ls cairn:/ 2> /dev/null | tail -n +2)"
check "nor any chunk" wait_for 60 has_no_chunks

delay 250
refuse "it names a slow disk" 0 "outlier +c2 flushes in" "$cairn" bench c1 c2 --time 100ms
delay 0

"$cairn" dev kill c3 > /dev/null
refuse "a server that is down makes it incomplete" 6 "c3 was not measured" "$cairn" bench c3 --time 100ms
refuse "a directory outside the cluster" 2 "not in this cluster" "$cairn" bench --dir "$work"
