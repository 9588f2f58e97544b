#!/bin/bash
# P4, D23, D24: bits flip, blocks change places and chunk files vanish under running servers, and nobody reads. One scrub repairs
# all, so that a server can then be destroyed. It reads the disk, not the page cache, and also runs by itself.
# FILES=1000 FLIPS=10000 SWAPS=100 REMOVALS=100 for the long form; SEED= repeats it.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0067-scrub
own_disk || { not_ok "a loop device"; exit 1; }
few_shards 32 --meta 1
cluster_up
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
exec < /dev/null
mkdir "$work/files"
for n in $(seq "${FILES:-40}"); do head -c $((n % 20 ? 9000 + n * 7919 % 600000 : 2500000)) /dev/urandom > "$work/files/f$n"; done
{ echo "a needle for the scrub"; head -c 9000 /dev/urandom; } > "$work/files/needle"
cp -r "$work/files" "$M" && sync "$M" && sync -f "$D" # through the mount, so that each file has chunks of its own
says() { "$cairn" "$1" | grep -E "$2"; }
are_whole() { python3 "$here/rot.py" "$D"; }
accept_all() { for one in c1 c2 c3 c4; do "$cairn" disk accept $one; done; "$cairn" health; }

refuse "a scrub of good disks finds nothing" 0 "c4: all blocks are good" "$cairn" scrub --wait
check "and raises no alarm" "$cairn" health

# Below the file system, so that its page cache keeps the good bytes.
chunk=$(grep -la "a needle for the scrub" "$D"/c?/data/2-*/* | head -n 1)
server=${chunk#"$D"/} server=${server%%/*}
sector=$(filefrag -b4096 -e "$chunk" | awk -F'[:. ]+' '$2 ~ /^[0-9]+$/ && $3 <= 1 && $4 >= 1 { print $5 + 1 - $3 }')
printf A | dd of="$work/disk.img" bs=4096 seek="$sector" conv=notrunc status=none
check "the page cache hides a bad block" grep -q "a needle for the scrub" "$chunk"
refuse "the scrub of one server finds it" 0 "$server: blocks repaired 1, lost 0" "$cairn" scrub "$server" --wait
check "health names the disk" wait_for 20 says health "ROTTING .* $server;"
check "and no other" test "$(says health ROTTING | wc -l)" = 1
check "until it is accepted" wait_for 20 accept_all

rm "$chunk" && mkdir "$chunk"
check "a chunk file that has become a directory is replaced" "$cairn" scrub "$server" --wait
check "by a good one" wait_for 60 grep -q "a needle for the scrub" "$chunk"
check "and all copies are in sync" wait_for 60 all_copies

# D59: adding the polynomial of CRC-32 changes the bytes of a block, and not its CRC.
replicas() { grep -la "a needle for the scrub" "$D"/c?/data/2-*/* | xargs -n 1 sh -c 'tail -c +4097 "$0" | sha256sum' | sort; }
python3 -c "
import os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
os.pwrite(fd, bytes(a ^ b for a, b in zip(os.pread(fd, 5, 9000), b'\x41\x06\x71\xdb\x01')), 9000)" "$chunk"
versions=$(replicas)
refuse "the scrub names a file whose replicas differ with equal CRCs" 1 "replicas differ: /files/needle" "$cairn" scrub --wait
check "health has an error" wait_for 20 says health "REPLICAS_DIFFER .* 1 chunk,"
check "also after a restart" eval 'cluster_down && cluster_up && wait_for 60 all_copies && wait_for 20 says health REPLICAS_DIFFER'
refuse "the check names the file, too" 1 "/files/needle +its replicas differ" "$cairn" damage ls
check "both versions stay" test "$(replicas)" = "$versions" -a "$(replicas | uniq | wc -l)" = 2
replace() { rm "$M/files/needle" && "$cairn" trash purge cairn:/ --yes && cp "$work/files/needle" "$M/files/needle" && sync "$M/files/needle"; }
check "the file is replaced" replace
check "which ends the error" wait_for 60 eval '"$cairn" damage ls && ! says health "REPLICAS_DIFFER|DAMAGED|CHECK_DUE"'

cut_power && umount -l "$M" 2> /dev/null
gone=$(grep -La "a needle for the scrub" "$D"/c1/data/2-*/* | head -n 1)
rm "$gone" && cluster_up
check "a file that a file system check removes after a power cut comes back without a scrub" wait_for 60 test -s "$gone"
check "health names that disk" wait_for 20 says health "DISK_LACKED  c1 "
check "and all are in sync" wait_for 60 all_copies

python3 "$here/rot.py" "$D" "${FLIPS:-400}" "${SWAPS:-10}" "${REMOVALS:-6}" | sed 's/^/# /'
check "the disks are spoilt" test "$(are_whole | grep -c ' 0 faults')" = 0
timeout 600 "$cairn" scrub --wait | sed 's/^/# /'
check "one scrub ends well" test "${PIPESTATUS[0]}" = 0
check "all copies are in sync" wait_for 60 all_copies
check "each is whole" are_whole

check "a restart keeps the time of the last round" eval 'cluster_down && cluster_up && wait_for 20 says status "the last pass ended"'
check "and the warning" says health ROTTING
check "all are in sync again" wait_for 60 all_copies
python3 "$here/rot.py" "$D" 20 2 2 | sed 's/^/# /'
"$cairn" config set scrub_every 2s > /dev/null
check "the scrub also repairs by itself" wait_for 120 are_whole
check "all are in sync once more" wait_for 60 all_copies

victim=c$((RANDOM % 4 + 1))
"$cairn" dev kill $victim > /dev/null && rm -r "${D:?}/$victim/data"
check "without $victim all files are equal" diff -r "$work/files" "$M/files"
