# A loop disk for each server, and the cut of their power. Sourced after integration.sh. The test unmounts "${disks[@]}" at its end.
declare -A disks=() # image: place

new_disk() { # NAME KIND PLACE
    mkdir -p "$3" && truncate -s 2G "$work/$1.img" && "mkfs.$2" -q "$work/$1.img" && mount -o loop "$work/$1.img" "$3" &&
        disks[$work/$1.img]=$3 && rm -rf "$3/lost+found"
}
# One for each of $servers. Those of the chunkservers have the file system $FS.
new_server_disks() { for name in "${servers[@]}"; do new_disk "$name" "$([[ $name = c* ]] && echo "$FS" || echo ext4)" "$D/$name/data" || return; done; }
server_pids() { for name in "${servers[@]}"; do cat "$D/$name"/*pid; echo; done; }
# All stands still first, so that nobody sees a disk fail.
power_off() { # PID...
    [ $# = 0 ] || kill -STOP -- "$@"
    python3 -c "
import fcntl, os, struct, sys
for disk in sys.argv[1:]:
    fcntl.ioctl(os.open(disk, os.O_RDONLY), 0x8004587d, struct.pack('I', 2))  # EXT4_IOC_SHUTDOWN, XFS_IOC_GOINGDOWN" "${disks[@]}"
    [ $# = 0 ] || kill -9 -- "$@"
}
umount_disks() { for place in "${disks[@]}"; do ! findmnt -M "$place" > /dev/null || wait_for 60 umount "$place" || return; done; }
mount_disks() { umount_disks && for image in "${!disks[@]}"; do mount -o loop "$image" "${disks[$image]}" || return; done; }
