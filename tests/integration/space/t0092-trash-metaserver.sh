#!/bin/bash
# T12: the trash and the metaserver's space. A disk that others fill costs no trash, and the trash never fills the database.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0092-trash-metaserver
trap 'code=$?; cluster_down; umount -l "$D/m1/data" 2> /dev/null; (exit $code); finish' EXIT
mkdir -p "$D/m1/data" && truncate -s 1G "$work/disk1" && mkfs.ext4 -q -m 0 "$work/disk1" &&
    mount -o loop "$work/disk1" "$D/m1/data" && rmdir "$D/m1/data/lost+found" || { skip "a small disk" "no loop devices"; exit 0; }
cluster_up --meta 1 --chunk 1 --replicas 1
cluster_down && printf '[store]\ndatabase_max = 16MiB\n' >> "$D/m1/metaserver.conf" && cluster_up
export CAIRN_CLUSTER=$D
names() { status_value trash.names; }
churn() { # COUNT links, each a page of the database, are created and removed
    python3 - "$M/$1" "$1" << 'P'
import os, sys
os.mkdir(sys.argv[1])
for n in range(int(sys.argv[2])):
    os.symlink('x' * 4000, path := f'{sys.argv[1]}/{n}')
    os.unlink(path)
os.fsync(os.open(sys.argv[1], os.O_RDONLY))
P
}

check "some files are removed" churn 100
fallocate -l $(($(df -B1 --output=avail "$D/m1/data" | tail -1) - (40 << 20))) "$D/m1/data/filler"
is_refused() { mkdir "$M/new$RANDOM" 2>&1 | grep 'No space'; }
check "another program fills the disk" wait_for 20 is_refused
rm "$D/m1/data/filler"
check "and frees it" wait_for 20 mkdir "$M/again"
check "the trash is still there" test "$(names)" -ge 90

check "more files are removed than the database can hold" churn 4500
check "the oldest have gone, and no more" eval '[ "$(names)" -gt 500 ] && [ "$(names)" -lt 4500 ]'
echo "# $(names) names, $(du -m "$D/m1/data/database/data.mdb" | cut -f1) MiB"
check "health says so" eval '"$cairn" health | grep TRASH_SHORT'
check "the metadata is sound" "$cairn" fsck
