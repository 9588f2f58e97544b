#!/bin/bash
# Boots a kernel in QEMU, and runs a command there as root, in the current directory:  vm.sh KERNEL COMMAND [ARGUMENT...]
# KERNEL is a directory that vm_kernel.sh has filled. It needs root, but neither KVM nor a disk image.
# It prints the command's output and exits with its status, or with 125 if the virtual machine has failed or was killed.
#
# The virtual machine sees this machine's files. Its changes go to a temporary disk, which also holds its empty /var/tmp (ext4).
# The command gets PATH, all variables named CAIRN_*, and those named in VM_KEEP.
#   VM_SHARE=DIRECTORY   is writable from both sides. It gets console.log, and qemu.pid: SIGKILL to that process is a power cut
#   VM_SEES="PATH..."    directories below /var/tmp that the command reads, besides the current one and those of PATH
#   VM_TAP=DEVICE        a tap device of this machine becomes eth0
#   VM_DISKS="IMAGE..."  become /dev/vdb, /dev/vdc and so on
#   VM_SYSTEMD=1         systemd is process 1, and runs the command after basic.target
#   VM_MEMORY=1024 (MiB)   VM_CPUS=1   VM_DISK_SIZE=4G
set -u
PATH=$PATH:/usr/sbin
fail() { echo "vm.sh: $*" >&2; exit 125; }
[ $# -ge 2 ] || fail "usage: vm.sh KERNEL COMMAND [ARGUMENT...]"
kernel=$(realpath -m "$1"); shift
version=$(ls "$kernel/lib/modules" 2> /dev/null) || fail "$kernel has no kernel; tests/lib/vm_kernel.sh downloads one"
for program in qemu-system-x86_64 busybox modprobe cpio mkfs.ext4; do
    command -v $program > /dev/null || fail "$program is missing; run: sh packaging/install-packages.sh kernels"
done
qemu='' run=$(mktemp -d /var/tmp/cairn-vm.XXXXXX) || exit 125
share=$(realpath "${VM_SHARE:-$run}") initramfs=$run/initramfs
trap '{ kill -9 $qemu; wait; } 2> /dev/null; rm -rf "$run" "$share/qemu.pid"' EXIT

modules=$(modprobe -d "$kernel" -S "$version" -a --show-depends virtio_pci virtio_blk virtio_net 9pnet_virtio 9p crc32c_generic ext4 overlay fuse loop 2> /dev/null |
    awk '$1 == "insmod" && !seen[$2]++ { print $2 }')
visible=$(tr ': ' '\n\n' <<< "$PWD:$PATH:${VM_SEES:-}" | grep -o '^/var/tmp/[^/]*' | sort -u | xargs)

write_init() {
    cat << END
#!/bin/busybox sh
set -e
/bin/busybox --install -s /bin
mount -t devtmpfs dev /dev
for module in $(basename -a $modules | xargs); do insmod /modules/\$module 2> /dev/null || true; done # some need another processor
mount -t 9p -o trans=virtio,msize=262144,cache=loose,noxattr,ro host /host
mount -t ext4 /dev/vda /disk
mkdir /disk/upper /disk/work && mkdir -m 1777 /disk/tmp
mount -t overlay -o lowerdir=/host,upperdir=/disk/upper,workdir=/disk/work root /root
attach() { mkdir -p "/root\$2" && mount -o bind "\$1" "/root\$2"; }
attach /disk/tmp /var/tmp
for directory in $visible; do attach /host\$directory \$directory; done
attach "/host$kernel/lib/modules" /usr/lib/modules
mount -t proc proc /root/proc && mount -t sysfs sys /root/sys && mount -t cgroup2 cgroup /root/sys/fs/cgroup
mount -t fusectl fusectl /root/sys/fs/fuse/connections && mount -t tmpfs -o mode=755 run /root/run
mkdir /dev/shm /dev/pts && mount -t tmpfs shm /dev/shm && mount -t devpts pts /dev/pts && chmod 666 /dev/fuse
ln -s /proc/self/fd /dev/fd && ln -s fd/0 /dev/stdin && ln -s fd/1 /dev/stdout && ln -s fd/2 /dev/stderr
mkdir -p "/root$share" && mount -t 9p -o trans=virtio,msize=262144 share "/root$share"
hostname vm && ip link set lo up
cp /command /root/run && mount -o move /dev /root/dev
END
    [ -n "${VM_SYSTEMD:-}" ] || { echo "exec switch_root /root /bin/bash /run/command"; return; }
    # Nothing of this machine's own setup may start there.
    cat << 'END'
rm -rf /root/etc/systemd/system /root/etc/crypttab /root/.dockerenv && mkdir /root/etc/systemd/system
: > /root/etc/fstab && echo vm > /root/etc/hostname
printf '[Service]\nExecStart=/bin/bash /run/command\nTasksMax=infinity\n' > /root/etc/systemd/system/command.service
for unit in timers.target systemd-tmpfiles-setup.service ldconfig.service systemd-hwdb-update.service systemd-journal-catalog-update.service; do
    ln -s /dev/null /root/etc/systemd/system/$unit
done
exec switch_root /root /lib/systemd/systemd --unit=command.service
END
}

write_command() { # without systemd it is process 1, and reaps orphans while it waits
    declare -p PATH "${!CAIRN_@}" ${VM_KEEP:-} 2> /dev/null | sed 's/^declare -[^ ]*/export/'
    echo "export HOME=/root; ulimit -Hn 524288; mount --make-rshared /; cd ${PWD@Q}"
    echo "setsid -w ${*@Q} < /dev/null >> ${share@Q}/vm.output 2>&1; echo \$? > ${share@Q}/vm.status"
    echo "echo b > /proc/sysrq-trigger"
}

mkdir -p "$initramfs"/{bin,dev,host,disk,root,modules} && cp "$(command -v busybox)" "$initramfs/bin" && cp $modules "$initramfs/modules" &&
    write_init > "$initramfs/init" && chmod +x "$initramfs/init" && write_command "$@" > "$initramfs/command" &&
    (cd "$initramfs" && find . | cpio --quiet -o -H newc > "$run/initrd") || fail "cannot make the initramfs"
truncate -s "${VM_DISK_SIZE:-4G}" "$run/disk" &&
    mkfs.ext4 -q -E lazy_itable_init=1,lazy_journal_init=1 -T largefile -N 200000 "$run/disk" || fail "cannot make the disk"

devices=(-nic none)
[ -z "${VM_TAP:-}" ] || devices=(-netdev "tap,id=net,ifname=$VM_TAP,script=no,downscript=no" -device virtio-net-pci,netdev=net,romfile=)
for disk in "$run/disk" ${VM_DISKS:-}; do devices+=(-drive "file=$disk,format=raw,if=virtio,cache=unsafe"); done
rm -f "$share/vm.status"
: > "$share/vm.output"
# The kernel reads the host's TSC. On a busy host it measures that rate wrongly, and its clock can run three times too fast.
# On x86, a BogoMIPS is 500 kHz of the TSC.
tsc_rate=$(awk '$1 == "bogomips" { printf "tsc_early_khz=%d", $3 * 500; exit }' /proc/cpuinfo)
# Westmere has CRC32C and AES, but no AVX, which is slow to emulate.
qemu-system-x86_64 -accel tcg -cpu Westmere -smp "${VM_CPUS:-1}" -m "${VM_MEMORY:-1024}" -nodefaults -display none -no-reboot \
    -kernel "$kernel/boot/vmlinuz-$version" -initrd "$run/initrd" -serial "file:$share/console.log" "${devices[@]}" \
    -append "console=ttyS0 loglevel=5 panic=-1 mitigations=off init_on_alloc=0 cryptomgr.notests no_timer_check tsc=reliable $tsc_rate net.ifnames=0" \
    -virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap \
    -virtfs "local,path=$share,mount_tag=share,security_model=none,multidevs=remap" < /dev/null &
qemu=$!
echo $qemu > "$share/qemu.pid"
{ tail -s 0.2 -n +1 -f --pid $qemu "$share/vm.output" & wait $!; } 2> /dev/null
qemu=''
[ -s "$share/vm.status" ] || { tail -n 15 "$share/console.log" >&2; fail "the virtual machine has ended before the command"; }
! grep -aA25 -E 'WARNING: CPU|BUG[: ]|Oops' "$share/console.log" >&2 || fail "the kernel has reported a bug"
exit "$(cat "$share/vm.status")"
