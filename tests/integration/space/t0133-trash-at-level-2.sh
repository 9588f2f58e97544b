#!/bin/bash
# T9, T15: the trash before `cairn upgrade finish`, where no row names its command and no file can be evicted.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0133-trash-at-level-2
trap 'code=$?; cluster_down; umount -l "$D"/c?/data 2> /dev/null; (exit $code); finish' EXIT
export CAIRN_CLUSTER=$D
cluster_up --chunk 3
cluster_down
rm -r "$D"/[cm][0-9]/data
for i in 1 2 3; do
    mkdir "$D/c$i/data" && truncate -s 256M "$work/disk$i" && mkfs.ext4 -q -m 0 -b 4096 "$work/disk$i" &&
        mount -o loop "$work/disk$i" "$D/c$i/data" || { skip "small disks" "no loop devices"; exit 0; }
done
tar -C "$D" -xf "$top/tests/golden/releases/0.3.1.tar.xz"
cluster_up
check "all copies get in sync" wait_for 60 all_copies
refuse "older metaservers would not store the note of a copy elsewhere" 7 "upgrade finish" "$cairn" offsite done

sql() { python3 -c "import sqlite3; print(*sqlite3.connect('$M/d/db', isolation_level=None).execute('$1').fetchone() or ())"; }
mkdir "$M/d" && sql 'create table t(n)' > /dev/null && sql 'insert into t values (7)' > /dev/null && rm -r "$M/d"
refuse "a restore holds a journal back, and says so" 6 "d/db-journal: held back" "$cairn" trash restore "$M/d"
check "the last commit stands" test "$(sql 'select n from t')" = 7
check "the journal can be had by its path" eval '"$cairn" trash restore "$M/d/db-journal" && ls "$M/d/db-journal"'

churn() { for n in $(seq 120); do dd if=/dev/zero of="$M/d/$n" bs=1M count=4 conv=fsync status=none && rm "$M/d/$n" || return; done; }
check "more is written and removed than the disks hold" churn
refuse "the oldest file has gone" 3 "nothing of yours" "$cairn" trash restore "$M/d/1"
check "the newest has not" "$cairn" trash restore "$M/d/120"
check "the metadata is sound" "$cairn" fsck
