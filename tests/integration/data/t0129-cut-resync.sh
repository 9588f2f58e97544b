#!/bin/bash
# A power cut in a resync leaves a chunk file of zeros. The copy is made again, and health blames no disk for it.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0129-cut-resync
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
few_shards 16 --meta 1 --chunk 2
cluster_up
is_blamed() { "$cairn" health | grep -q 'DISK_LACKED  c1'; }
has_found() { [ "$(grep -c chunk.damaged "$D/c1/log")" = "$1" ]; }
is_gone() { ! pgrep -f "chunkserver.*$D/c1/" > /dev/null; }
end_c1() { pkill "-$1" -f "chunkserver.*$D/c1/" && wait_for 60 is_gone; }
# zero_copy SIGNAL: without its index c1 reads each header, as after a power cut.
zero_copy() {
    end_c1 "$1" && rm -r "$D/c1/data/index" && head -c 8192 /dev/zero > "$copy" && "$cairn" dev start c1 > /dev/null
}
is_copied_again() { wait_for 60 has_found "$1" && wait_for 60 all_copies && grep -q contents "$copy"; }
restart() { end_c1 TERM && "$cairn" dev start c1 && wait_for 60 all_copies; }

echo contents > "$M/file" && sync "$M/file"
copy=$(find "$D"/c1/data/2-* -type f)
check "the copy is older than the last orderly stop" restart
echo other > "$M/other" && sync "$M/other"
check "the server dies, and the copy has no header" zero_copy KILL
check "the copy is made again" is_copied_again 1
check "the server starts once more" restart
check "no disk is blamed" eval '! is_blamed'

check "the server stops in order, and the copy has no header" zero_copy TERM
check "the copy is made again, too" is_copied_again 2
check "that disk is blamed" wait_for 30 is_blamed
