#!/bin/bash
# D22: one disk of four hangs under load, with 2 and with 3 replicas. No call fails or takes 8 s, health names the disk within 10 s,
# and the disk is taken back when it works again. B3: when disks of two servers hang together, neither is put aside.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0072-disk-hangs
export CAIRN_CLUSTER=$D
release() { for n in 1 2; do fsfreeze -u "$D/c$n/data" 2> /dev/null; done; }
unplug() { release; touch "$work/stop"; cluster_down; umount "$D"/c?/data; }
trap 'code=$?; unplug 2> /dev/null; (exit $code); finish' EXIT
calls() { cat "$work/calls" 2> /dev/null || echo 0; }
has_made() { [ "$(calls)" -ge "$1" ]; }
hangs() { "$cairn" health | grep "DISK_HANGS  $1 "; }

start() {
    rm -rf "$D" "$work/stop" "$work/calls"
    few_shards 64 --meta 1 --replicas "$1"
    for n in 1 2 3 4; do # equal disks: beside larger ones, c1 would get no work
        rm -f "$work/disk$n"; truncate -s 1G "$work/disk$n"; mkfs.ext4 -q -m 0 "$work/disk$n"; mkdir "$D/c$n/data"
        mount -o loop "$work/disk$n" "$D/c$n/data" && rmdir "$D/c$n/data/lost+found" || { not_ok "a disk of its own"; exit 1; }
    done
    cluster_up
    "$cairn" config set down_out 10m > /dev/null
}
load() {
    rm -f "$work/stop" "$work/calls"
    python3 "$lib/longest_call.py" "$M" "$work/stop" "$work/calls" > "$work/longest" 2>&1 & writer=$!
    check "work has begun" wait_for 30 has_made 100
}

for replicas in 2 3; do
    [ $replicas = 2 ] || unplug
    start $replicas
    load
    fsfreeze -f "$D/c1/data"
    frozen_ms=$(date +%s%3N)
    wait_for 10 hangs c1
    named_ms=$(($(date +%s%3N) - frozen_ms))
    echo "# named after $named_ms ms"
    check "$replicas replicas: health names the disk within 10 s" eval 'hangs c1 && [ $named_ms -lt 10000 ]'
    check "$replicas replicas: the work goes on" wait_for 30 has_made $(($(calls) + 500))
    touch "$work/stop"
    check "$replicas replicas: no call failed or took 8 s" wait $writer
    sed 's/^/# /' "$work/longest"
    check "$replicas replicas: it is still named" hangs c1
    release
done
check "it is taken back" wait_for 60 "$cairn" health

: > "$D/m1/log"
fsfreeze -f "$D/c1/data"; fsfreeze -f "$D/c2/data"
for n in $(seq 20); do dd if=/dev/zero of="$M/both.$n" bs=4k count=1 conv=fsync status=none & writers[n]=$!; done
check "two disks: both are named" wait_for 30 eval 'hangs c1 && hangs c2'
check "two disks: neither is put aside" bash -c "! grep -a 'target\.slow' '$D/m1/log'"
release
check "two disks: the writes end" wait "${writers[@]}"
