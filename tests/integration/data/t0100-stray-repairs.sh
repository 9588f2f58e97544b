#!/bin/bash
# P4, D31, D32: one disk rots while another server is away and drained. That server is neither called safe nor removed. When it
# returns, the cluster repairs the files from its strays, with no reader and no scrub. Then the strays may go.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0100-stray-repairs
few_shards 16 --meta 1 --chunk 3
cluster_up
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
exec < /dev/null
says() { "$cairn" health | grep -E "$1"; }
head -c 50000 /dev/urandom > "$work/data"
for n in $(seq 60); do cp "$work/data" "$M/f$n"; done
sync "$M"/f*
"$cairn" dev kill c2 > /dev/null
for file in "$D"/c1/data/2-*/*; do
    [ -e "${file/\/c1\//\/c2\/}" ] && printf ROT | dd of="$file" bs=1 seek=20000 conv=notrunc status=none
done
check "the server is away" wait_for 20 says SERVER_DOWN
refuse "its drain does not call it safe" 6 "c2 is NOT safe to erase" "$cairn" server drain c2 --wait
refuse "it cannot be removed" 7 "c2 may still have data that the cluster has lost" "$cairn" server remove c2
refuse "files are damaged" 1 "lost 4.0 KiB" "$cairn" damage ls
"$cairn" dev kill c1 c3 > /dev/null
check "the servers that report the losses are away, too" wait_for 20 eval '[ "$(status_value replicas.unavailable)" = 16 ]'
refuse "it still cannot be removed" 7 "c2 may still have data that the cluster has lost" "$cairn" server remove c2
"$cairn" dev start c1 c3 > /dev/null
check "they are back" wait_for 60 says LOST

"$cairn" dev start c2 > /dev/null
check "the losses end" wait_for 30 eval '! says LOST'
check "no file is damaged" "$cairn" damage ls
check "health agrees" eval '! says DAMAGED'
check "now it is safe" wait_for 10 "$cairn" server drain c2 --wait
"$cairn" dev kill c2 c1 > /dev/null
drop_pages "$M"
lost_by_c1() { for file in "$D"/c2/data/2-*/*; do [ -e "${file/\/c2\//\/c1\/}" ] && basename "$file"; done; }
same() {
    local chunk count=0
    for chunk in $(lost_by_c1); do
        cmp "$work/data" "$(find "$M" -inum $((16#${chunk%%.*})))" && count=$((count + 1)) || return 1
    done
    [ $count -gt 0 ]
}
check "the new copies are repaired, too" same
