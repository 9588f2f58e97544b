#!/bin/bash
# L44: a mount has acknowledged changes, and the leader's disk is full. They wait until it has room, and the session stays.
# L45: a new leader takes them, since all files would wait. AWAITED= is how long another client waits, in seconds.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0128-queue-waits-for-room
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
few_shards 16 --meta 1 --chunk 2
disk=$D/m1/data second=$work/second awaited=${AWAITED:-40}
mkdir "$disk" "$second"
trap '"$cairn" umount --force "$second" > /dev/null 2>&1; umount -l "$disk"; finish' EXIT
mount -t tmpfs -o size=1G meta "$disk"
printf '[store]\nreserve = 64MiB\n' >> "$D/m1/metaserver.conf"
cluster_up
check "a second mount" "$cairn" mount "$D" "$second"
says() { "$cairn" status | grep -q "$1"; }
fill_disk() { mount -o "remount,size=$(($(df -k --output=used "$disk" | tail -1) + 10000))k" "$disk" && wait_for 60 says META_DISK_FULL; }
is_kept() { ! grep -E 'changes.lost|data.dropped|session.lost' "$D/mount/log"; }

echo old | tee "$M/dirty" > "$M/other" && mkdir "$M/private" && sync "$M"
kill -STOP $(cat "$D"/c?/pid) # the queue waits for the data of a closed file
check "changes are acknowledged" timeout 10 sh -c "echo text > '$M/private/file' && mkdir '$M/private/queued'"
check "the disk fills up" fill_disk
kill -CONT $(cat "$D"/c?/pid)
check "they are neither committed nor refused" eval '! timeout 8 sync "$M" && is_kept'
if [ "$awaited" -gt 0 ]; then
    asked=$SECONDS
    is_awaited() { [ $SECONDS -ge $((asked + awaited)) ] && says 'CLIENT_AWAITED.*free some space on the metaservers'; }
    timeout $((awaited + 160)) sh -c "until ls '$second/private'; do sleep 0.1; done" > /dev/null 2>&1 &
    check "another client waits longer than for a mount that is stuck" wait_for $((awaited + 60)) is_awaited
fi
mount -o remount,size=1G "$disk"
check "with room the changes are committed" eval 'timeout 60 sync "$M" && is_kept'
wait
check "and others see them" eval 'test -d "$second/private/queued" && grep text "$second/private/file"'

check "the disk is full again" fill_disk
refuse "a commit is refused" 1 'No space' sh -c "echo new | dd of='$M/dirty' oflag=append conv=notrunc"
kill -STOP "$(cat "$D/mount/pid")" # or its commit may arrive before the leader has measured its disk
check "a new leader" eval '"$cairn" dev kill m1 && "$cairn" dev start m1 && wait_for 20 says META_DISK_FULL'
kill -CONT "$(cat "$D/mount/pid")"
check "other files can be read" timeout -s KILL 25 grep old "$second/other"
check "and so can the new data" eval 'timeout -s KILL 25 grep new "$second/dirty" && is_kept'
refuse "further changes are refused" 1 'No space' chmod 600 "$M/other"
check "the tool gets a session, and deletes" timeout 60 "$cairn" rm -r cairn:/private
