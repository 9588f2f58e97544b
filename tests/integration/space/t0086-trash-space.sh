#!/bin/bash
# T8, T9: nobody gets ENOSPC because of the trash. A cluster that is 80 % full of it takes new files of 70 % of its size, at full
# speed, and then a reservation. The oldest names go first, and health says so. A cluster that is full of files still says ENOSPC.
#   DISK_MIB=4000 for the long form
. "$(dirname "$0")/../../lib/integration.sh"
begin t0086-trash-space
trap 'code=$?; cluster_down; for i in 1 2; do umount -l "$D/c$i/data" 2> /dev/null; done; (exit $code); finish' EXIT
for i in 1 2; do
    mkdir -p "$D/c$i/data" && truncate -s "${DISK_MIB:-300}M" "$work/disk$i" && mkfs.ext4 -q -m 0 -b 4096 "$work/disk$i" &&
        mount -o loop "$work/disk$i" "$D/c$i/data" || { skip "small disks" "no loop devices"; exit 0; }
done
cluster_up --meta 1 --chunk 2
export CAIRN_CLUSTER=$D
mib() { df -BM --output="$1" "$2" | tail -1 | tr -dc 0-9; }
size=$(mib size "$D/c1/data")
head -c 2M /dev/urandom > "$work/data"
write() { # DIRECTORY PERCENT of the disks
    mkdir "$M/$1" && for n in $(seq $((size * $2 / 200))); do dd if="$work/data" of="$M/$1/$n" bs=1M conv=fsync status=none || return; done
}
is_whole() { for file in "$M/$1"/*; do cmp "$work/data" "$file" || return; done; }

check "files of 80 %" write old 80
count=$(ls "$M/old" | wc -l)
for n in $(seq "$count"); do rm "$M/old/$n"; done
check "all are in the trash" wait_for 10 eval '[ "$(status_value trash.names)" = "$count" ]'
echo "# $(mib used "$D/c1/data") of $size MiB are used, $(($(status_value trash.bytes) / 2 >> 20)) by the trash"
check "df counts them as free" wait_for 10 eval '[ "$(mib avail "$M")" -gt $((size * 85 / 100)) ]'
check "and that is no alarm" eval '! "$cairn" health | grep TRASH'
begun=$SECONDS
check "new files of 70 % are written without an error" write new 70
echo "# in $((SECONDS - begun)) s; $(status_value trash.names) of $count names are left"
check "health says that names went early" eval '"$cairn" health | grep "TRASH_SHORT"'
check "the leader's log, too" grep -q trash.short "$D/m1/log"
drop_pages "$M/new"
check "the new files are whole" is_whole new

cp -al "$M/new" "$M/links" && rm -r "$M/new" "$M/links"
check "a reservation of 60 % succeeds" fallocate -l $((size * 60 / 100))M "$M/reserved"
check "the trash has lost its oldest files" eval '! "$cairn" trash ls --names "$M/old" | grep MiB'
kept() { "$cairn" trash ls --names "$M/$1" | sed -n 's#.*MiB.*/##p' | sort; }
check "a file is evicted with all its names" wait_for 10 eval '[ "$(kept new)" = "$(kept links)" ]'
rm "$M/reserved"
fills() { ! write full 110 2> "$work/full.err" && grep "No space left" "$work/full.err"; }
check "a cluster that is full of files says so" fills
check "but only when the trash is empty" test "$(status_value trash.bytes)" = 0
check "the metadata is sound" "$cairn" fsck
