#!/bin/bash
# L44: a mount has acknowledged changes, and the next leader's disk is full. They wait until it has room, and the session stays.
# A reserve beyond the size of the disk stands for a full one. AWAITED= is how long another client waits, in seconds.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0128-queue-waits-for-room
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
few_shards 16 --meta 3 --chunk 2
cluster_up
second=$work/second
mkdir "$second"
trap '"$cairn" umount --force "$second" > /dev/null 2>&1; finish' EXIT
check "a second mount" "$cairn" mount "$D" "$second"
all_metas() { for node in m1 m2 m3; do "$cairn" dev "$1" $node || return; done; }
fill_disks() { printf '[store]\nreserve = 1000TiB\n' | tee -a "$D"/m?/metaserver.conf > /dev/null; }
is_full() { "$cairn" status | grep -q META_DISK_FULL; }

mkdir "$M/private" && sync "$M"
check "the metaservers die" all_metas kill
check "a change is acknowledged without a leader" timeout 3 mkdir "$M/private/queued"
fill_disks
check "they start with full disks" eval 'all_metas start && wait_for 60 is_full'
check "the change is neither committed nor refused" eval '! timeout 5 sync "$M" && ! grep changes.lost "$D/mount/log"'
awaited=${AWAITED:-40}
is_awaited() { "$cairn" status | grep -q CLIENT_AWAITED && [ $SECONDS -ge $((asked + awaited)) ]; }
asked=$SECONDS
timeout $((awaited + 160)) sh -c "until ls '$second/private'; do sleep 0.1; done" > /dev/null 2>&1 &
check "another client waits longer than for a mount that is stuck" wait_for $((awaited + 60)) is_awaited
check "the change is still kept" eval '! grep changes.lost "$D/mount/log"'
sed -i '/^reserve = 1000TiB/d' "$D"/m?/metaserver.conf
check "they start with room" eval 'all_metas kill && all_metas start'
check "the change is committed" timeout 60 sync "$M"
wait
check "and others see it" test -d "$second/private/queued"

fill_disks
check "the disks are full again" eval 'all_metas kill && all_metas start && wait_for 60 is_full'
check "the tool gets a session, and deletes" timeout 60 "$cairn" rm -r cairn:/private
