#!/bin/bash
# Under real systemd, with the lines of the guide: automounts by autofs and by systemd, also across a restore of the metadata; and a
# disk on LUKS that systemd unlocks and mounts.
. "$(dirname "$0")/../../lib/integration.sh"
. "$lib/in_vm.sh"
broken=${broken/other_history|/}

from_guide() { grep -oP "^    \\K$2" "$top/docs/guide/$1.md"; } # PAGE PATTERN
reads() { [ "$(timeout -s KILL 30 cat "$2")" = "$1" ]; }       # TEXT FILE
no_mount_runs() { ! pgrep '^cairn-'; }
mounts_at() { grep -c " $1 fuse.cairn " /proc/self/mounts; }

automounts() {
    vm_install_client
    from_guide mounting '/shared .*' | sed 's/$/ --timeout=4/' > /etc/auto.master
    from_guide mounting '\w+ +-fstype=cairn.*' > /etc/auto.cairn
    check "autofs starts" eval 'automount && wait_for 60 grep " /shared " /proc/mounts'
    check "it mounts a directory" reads hello /shared/projects/plan
    check "and the whole cluster" reads hello /shared/all/projects/plan
    check "when they are idle, no process is left" wait_for 60 no_mount_runs

    from_guide mounting '/etc/cairn  /mnt/cairn .*x-systemd.automount.*' > /etc/fstab
    check "systemd takes the line of fstab" eval 'systemctl daemon-reload && systemctl start mnt-cairn.automount'
    check "and mounts on the first access" reads hello /mnt/cairn/projects/plan
    check "that mount survives a kill" eval 'pkill -9 -f "^/usr/sbin/cairn-mount " && wait_for 30 reads hello /mnt/cairn/projects/plan'

    exec 3< /shared/all/projects # it must not expire
    tell back-up && hear backed-up && echo later > /shared/all/later && sync /shared/all && ls /mnt/cairn/later > /dev/null
    tell restore && hear restored
    for place in /shared/all /mnt/cairn; do
        check "$place shows the restored metadata" wait_for 90 eval "reads hello $place/projects/plan && ! test -e $place/later"
        check "and is mounted once" test "$(mounts_at $place)" = 1
    done
    exec 3<&-
    check "the automounts end" eval 'systemctl stop mnt-cairn.mount && wait_for 60 no_mount_runs'
}

# The guide's key derivation would take minutes under emulation.
encrypts_a_disk() {
    local format='luksFormat -q --pbkdf pbkdf2 --pbkdf-force-iterations 1000'
    sed -n '/^\*\*These commands erase/,/^Add this line/s/^    sudo //p' "$top/docs/guide/disks.md" | sed "s|/dev/sdb|/dev/vdb|; s/luksFormat/$format/" > /run/recipe
    check "the recipe for LUKS" eval 'grep mkfs.xfs /run/recipe && bash -e /run/recipe && wait_for 10 cryptsetup close d4'
    from_guide disks 'd4  UUID=.*' | sed "s/…/$(cryptsetup luksUUID /dev/vdb)/" > /etc/crypttab
    from_guide disks '/dev/mapper/d4 .*' > /etc/fstab
    check "systemd unlocks and mounts the disk" eval 'systemctl daemon-reload && timeout 100 systemctl start cryptsetup.target mnt-d4.mount && mountpoint /mnt/d4'
    systemctl stop mnt-d4.mount systemd-cryptsetup@d4.service
    sed -i "s/nofail/&,$(from_guide shutdown 'x-systemd.wanted-by.*')/" /etc/fstab
    check "a disk that comes late asks for its mount" eval 'systemctl daemon-reload && systemctl start systemd-cryptsetup@d4.service && wait_for 60 mountpoint /mnt/d4'
}
both() { automounts; encrypts_a_disk; }

restore() {
    "$cairn" dev kill --dir "$D" m1 && rm -r "$D/m1/data" && wait_for 30 env CAIRN_CLUSTER="$D" CAIRN_DEV="$D" "$cairn" meta restore "$work"/backup/*.backup
}

vm_begin t0232-automounts
cluster_up --meta 1 --chunk 2
mkdir "$M/projects" && echo hello > "$M/projects/plan" && "$cairn" umount "$M" > /dev/null
truncate -s 1G "$work/disk.img"
VM_SYSTEMD=1 VM_DISKS=$work/disk.img vm_start both
hear back-up && check "a backup of the metadata" "$cairn" meta backup --cluster "$D" "$work/backup" && tell backed-up
hear restore && check "it is restored" restore && tell restored
vm_wait
