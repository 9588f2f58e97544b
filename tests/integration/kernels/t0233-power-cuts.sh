#!/bin/bash
# P11 with a real kernel: a whole cluster loses power while a program saves files. QEMU is killed, so the page cache is really gone;
# what the disks have received survives. The metaserver and one chunkserver use XFS on LUKS, the other one ext4. Each file has one
# replica. ROUNDS= is the number of power cuts (1).
. "$(dirname "$0")/../../lib/integration.sh"
. "$lib/in_vm.sh"
ROUNDS=${ROUNDS:-1}

attach_disks() { # ROUND
    modprobe -a dm-crypt xts aesni-intel && mkdir /var/tmp/{xfs,ext4} &&
        { (($1 > 0)) || cryptsetup -q luksFormat --pbkdf pbkdf2 --pbkdf-force-iterations 1000 /dev/vdb "$work/luks.key"; } &&
        DM_DISABLE_UDEV=1 cryptsetup open --key-file "$work/luks.key" /dev/vdb d1 &&
        { (($1 > 0)) || { mkfs.xfs -q /dev/mapper/d1 && mkfs.ext4 -q /dev/vdc; }; } &&
        mount /dev/mapper/d1 /var/tmp/xfs && mount /dev/vdc /var/tmp/ext4
}
found_cluster() { cairn dev up --dir "$D" --meta 1 --chunk 2 --replicas 1 && cairn dev down --dir "$D" && mv "$D"/c2/* /var/tmp/ext4 && sync; }
boots() { # ROUND
    D=/var/tmp/xfs/cluster M=/var/tmp/mnt
    check "boot $1: the disks" attach_disks "$1"
    (($1 > 0)) || check "a new cluster" found_cluster
    check "boot $1: the cluster starts by itself" eval 'mount --bind /var/tmp/ext4 "$D/c2" && cairn dev up --dir "$D" --mount "$M"'
    (($1 == 0)) || check "boot $1: synced files are whole, others are a prefix" python3 "$here/saves.py" "$M" "$work" check "$1"
    ((failed_steps > 0 || $1 == ROUNDS)) || check "boot $1: files are saved" python3 "$here/saves.py" "$M" "$work" save "$1"
}

vm_begin t0233-power-cuts
truncate -s 4G "$work/disk1" "$work/disk2"
head -c 64 /dev/urandom > "$work/luks.key"
export VM_DISKS="$work/disk1 $work/disk2" VM_TAP='' VM_KEEP=ROUNDS
for ((round = 0; round < ROUNDS; round++)); do
    vm_start boots $round
    hear busy || { vm_wait; exit 1; }
    sleep "$((RANDOM % 6)).$RANDOM" # before or after the first background flush
    vm_cut_power
done
vm_run boots "$ROUNDS"
