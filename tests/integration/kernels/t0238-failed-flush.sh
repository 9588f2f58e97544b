#!/bin/bash
# D64: an XFS disk fails one flush of its cache, during the fsync of an overwrite. The fsync must not succeed before the chunkserver
# has started again, and the mount has sent the write once more.
. "$(dirname "$0")/../../lib/integration.sh"
. "$lib/in_vm.sh"

overwrite() { echo "$1" | dd of="$M/file" conv=notrunc,fdatasync status=none; }
flushes() {
    D=/var/tmp/cluster M=/var/tmp/mnt
    check "a cluster" eval 'cairn dev up --dir $D --meta 1 --chunk 1 --replicas 1 && cairn dev down --dir $D'
    check "with its chunks on that disk" eval 'modprobe xfs && mount /dev/vdb /mnt && cp -a $D/c1/data/. /mnt && mount --bind /mnt $D/c1/data'
    check "starts" cairn dev up --dir $D --mount $M
    check "control: overwrites are synced" eval 'head -c 64K /dev/zero > $M/file && sync $M/file && overwrite one && overwrite two'
    blkdiscard --force --zeroout --offset 2G --length 64K /dev/vdb 2> /dev/null # behind the file system
    overwrite new & writer=$!
    check "the disk fails at the next one" wait_for 60 grep target.failed $D/c1/log
    check "its fsync waits" eval 'sleep 3 && kill -0 $writer'
    check "the chunkserver starts again" wait_for 60 eval 'cairn dev start --dir $D c1 && all_copies'
    check "then the fsync succeeds" eval 'wait $writer && cairn cat --cluster $D cairn:/file | grep -ax new'
}

vm_begin t0238-failed-flush
truncate -s 3G "$work/disk" && mkfs.xfs -qK -d size=2g "$work/disk"
# QEMU fails the first flush after a request to write zeros.
cat > "$work/rules" << 'RULES'
[set-state]
event = "pwritev_zero"
state = "1"
new_state = "2"
[inject-error]
event = "flush_to_os"
state = "2"
iotype = "flush"
errno = "5"
once = "on"
[set-state]
event = "flush_to_os"
state = "2"
new_state = "3"
RULES
VM_DISKS="blkdebug:$work/rules:$work/disk,file.cache.no-flush=off" VM_TAP='' vm_run flushes
