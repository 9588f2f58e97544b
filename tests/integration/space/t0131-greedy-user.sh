#!/bin/bash
# Q10, T16 to T18: one user tries to take more than his quota, and fills the trash. The other's writes never fail, and her small trash
# stays. So it does when other programs fill a disk, and for a reservation that cannot succeed.
#   LENGTH=300 seconds for the long form
. "$(dirname "$0")/../../lib/integration.sh"
begin t0131-greedy-user
trap 'code=$?; touch "$work/stop"; cluster_down; umount -l "$D"/c?/data 2> /dev/null; (exit $code); finish' EXIT
for i in 1 2 3; do
    mkdir -p "$D/c$i/data" && truncate -s 256M "$work/disk$i" && mkfs.ext4 -q -m 0 -b 4096 "$work/disk$i" &&
        mount -o loop "$work/disk$i" "$D/c$i/data" || { skip "small disks" "no loop devices"; exit 0; }
done
cluster_up --meta 1 --chunk 3
export CAIRN_CLUSTER=$D
chmod 755 "$work" && install -m 755 "$cairn" "$work/cairn"
as() { setpriv --reuid "$1" --regid "$1" --clear-groups env -i PATH="$work:/usr/bin:/bin" "${@:2}"; }
ann=1001 bob=1002
df_mib() { df -BM --output="$1" "$M" | tail -1 | tr -dc 0-9; }
size=$(df_mib size)
install -d -o $ann "$M/ann" && install -d -o $bob "$M/bob"
check "two quotas" "$cairn" quota set "$M/ann" "$M/bob" --size 18M --yes
as $ann sh -c "mkdir '$M/ann/thesis' && head -c 4M /dev/urandom | split -b 100K - '$M/ann/thesis/' && sync '$M'/ann/thesis/* && rm -r '$M/ann/thesis'"
as $bob sh -c "mkdir '$M/bob/first' && head -c 9M /dev/urandom | split -b 1M - '$M/bob/first/' && rm -r '$M/bob/first'"

as $ann sh -c "until [ -e '$work/stop' ]; do dd if=/dev/urandom of='$M/ann/work' bs=100K count=2 conv=fsync status=none || exit; sleep 0.2; done" &
writer=$!
check "he never has more than his quota" as $bob python3 - "$M/bob" 18 "${LENGTH:-0}" < "$here/greedy.py"
sed 's/^/# /' "$work/step.out"
touch "$work/stop"
check "none of her writes has failed" wait $writer
refuse "his own files have gone, and a restore says so" 6 "incomplete; purged early" "$cairn" trash restore "$M/bob/first"
check "hers are all there" as $ann cairn trash restore --dry-run "$M/ann/thesis"

"$cairn" trash purge "$M/bob" --yes > /dev/null
check "his space is free again" wait_for 60 eval '[ "$(status_value deletes_pending)" = 0 ] && [ "$(df_mib used)" -lt 40 ]'
# df has not heard of the small reservations when the large one begins: its figures come with heartbeats.
check "small reservations fit" eval 'fallocate -l 40M "$M/kept" && fallocate -o 64M -l 40M "$M/kept"'
refuse "one that is too large now fails" 1 "No space" fallocate -l $((size - 70))M "$M/reserved"
check "the deletes are done" wait_for 60 eval '"$cairn" status | grep "deletes pending 0"'
fallocate -l $(($(df -B1 --output=avail "$D/c1/data" | tail -1) - (1 << 20))) "$D/c1/data/foreign"
check "the leader sees the full disk" wait_for 30 eval '"$cairn" health | grep NEARLY_FULL'
check "neither has cost her a file" eval 'as $ann cairn trash restore "$M/ann/thesis" && [ "$(cat "$M"/ann/thesis/* | wc -c)" = $((4 << 20)) ]'
rm "$M/kept" && sync "$M"
refuse "a drain that lacks space names the trash" 7 "the trash uses" "$cairn" server drain c2 --dry-run
check "the metadata is sound" "$cairn" fsck
