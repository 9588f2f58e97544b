#!/bin/bash
# docs/guide/containers.md and virtual-machines.md: a container of podman has a directory of the host's mount as a volume.
# The lock of a qemu image holds between hosts, and ends when its host dies.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0148-containers-and-images
hosts="n1 n2 a b"
declare -A number=([n1]=11 [n2]=12 [a]=21 [b]=22)
. "$lib/machines.sh"
check "the packages are built" build_packages
check "a bare Debian 12" make_tree
check "install" install "$packages" systemd-sysv dbus podman runc busybox-static qemu-utils
rm "$tree"/etc/systemd/system/*.wants/podman* # these need an overlay, which cannot lie on the overlay of a machine
machines_start
check "a cluster" make_cluster n1 n2
for host in a b; do check "$host mounts" add_client n1 $host; done

# The machine is a container itself, and has no registry.
on a sh -c 'mkdir /image && cp /bin/busybox /image && install -d -o 1500 /mnt/cairn/proj'
container() {
    on a podman --storage-driver vfs run --rm --network host --ulimit host --pids-limit 0 \
        --user 1500 -v /mnt/cairn/proj:/data --rootfs /image /busybox "$@"
}
check "a container writes" container cp /busybox /data/file
check "another host reads it" on b cmp /bin/busybox /mnt/cairn/proj/file
check "a quota" on n1 cairn quota set cairn:/proj --size 8M --yes
check "limits the volume" prints 'quota exceeded' container dd if=/dev/zero of=/data/large bs=1M count=9
on a umount /mnt/cairn
check "without the mount it does not start" prints 'no such file' container true
on a mount /mnt/cairn

image=/mnt/cairn/disk.qcow2
check "an image" on a qemu-img create -f qcow2 $image 10G
on a stdbuf -oL qemu-io --cache none -c 'write -P 7 1G 8M' -c flush -c 'read -P 7 1G 4k' -c 'sleep 900000' $image > "$work/qemu.out" 2>&1 &
check "one host writes and flushes" wait_for 60 grep '^read 4096' "$work/qemu.out"
check "the other cannot open it" prints 'Failed to get .* lock' on b qemu-io -c 'write 0 4k' $image
pull_plug a
check "the first host dies, and the other opens it" wait_for 90 on b qemu-io --cache none -c 'write 0 4k' $image
check "what was flushed is there" on b qemu-io -c 'read -P 7 1G 8M' $image
check "the image is sound" on b qemu-img check $image
