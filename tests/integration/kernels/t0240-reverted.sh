#!/bin/bash
# L76: QEMU reverts a client with its memory while it writes, and no synced file changes. ROUNDS=
# QEMU cannot save a machine that has a 9p mount, so this one runs from its initramfs, and takes commands on its serial port.
. "$(dirname "$0")/../../lib/integration.sh"
. "$lib/in_vm.sh"
vm_begin t0240-reverted
cluster_up --meta 1 --chunk 2
ip tuntap add vm0 mode tap && ip address add 10.77.0.1/24 dev vm0 && ip link set vm0 up && sysctl -qw net.ipv4.conf.vm0.route_localnet=1

root=$work/root version=$(ls "$kernel/lib/modules")
mkdir -p "$root"/{bin,dev,proc,sys,mnt,run,tmp,etc/cairn,modules}
modules=$(modprobe -d "$kernel" -S "$version" -a --show-depends virtio_pci virtio_net fuse | awk '$1 == "insmod" && !seen[$2]++ { print $2 }')
# shellcheck disable=SC2046,SC2086 # several files
cp $modules "$root/modules" && cp "$(command -v busybox)" "$build/fuse/cairn-mount" "$root/bin" && cp "$D"/{key,metaservers} "$root/etc/cairn" &&
    cp --parents $(ldd "$build/fuse/cairn-mount" | grep -o '/[^ ]*') "$root"
cat > "$root/init" << END
#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t devtmpfs dev /dev && mount -t proc proc /proc && mount -t sysfs sys /sys && mkdir /dev/shm && ln -s /proc/mounts /etc/mtab
for module in $(basename -a $modules | xargs); do insmod /modules/\$module; done
sysctl -qw net.ipv4.conf.eth0.route_localnet=1
ip address add 10.77.0.2/24 dev eth0 && ip link set eth0 up && ip route add 127.0.0.1 via 10.77.0.1 src 10.77.0.2
cairn-mount /etc/cairn /mnt -o log=/tmp/log
save() { (set -C; yes "\$1" | head -c 40000 | dd bs=40000 iflag=fullblock conv=fsync > "/mnt/\$1" 2> /dev/null); }
keep_saving() { n=0; while [ ! -e /tmp/stop ]; do n=\$((n + 1)); save "\$1/busy\$n"; done 2> /dev/null; rm /tmp/stop; }
exec < /dev/ttyS1 > /dev/ttyS1
stty -echo && echo 0
while read -r line; do eval "\$line" > /dev/console 2>&1; echo \$?; done
END
chmod +x "$root/init" && (cd "$root" && find . | cpio --quiet -o -H newc > "$work/initrd")
# An empty qcow2 image of 1 MiB, for the snapshots: its header, a table and a block of reference counts, and the L1 table.
python3 - "$work/states" << 'P'
import struct, sys
cluster = 1 << 16
header = struct.pack('>4sIQIIQIIQQIIQ', b'QFI\xfb', 2, 0, 0, 16, 1 << 20, 0, 1, 3 * cluster, cluster, 1, 0, 0)
open(sys.argv[1], 'wb').write(b''.join(part.ljust(cluster, b'\0') for part in (header, struct.pack('>Q', 2 * cluster), b'\0\1' * 4, b'')))
P
mkfifo "$work"/{serial,monitor}.{in,out}
exec 3<> "$work/serial.in" 4<> "$work/serial.out" 5<> "$work/monitor.in" 6<> "$work/monitor.out"
qemu-system-x86_64 -accel tcg -cpu Westmere -m 256 -nodefaults -display none -no-reboot -kernel "$kernel/boot/vmlinuz-$version" \
    -initrd "$work/initrd" -append "console=ttyS0 loglevel=5 panic=-1 mitigations=off cryptomgr.notests no_timer_check tsc=reliable net.ifnames=0" \
    -serial "file:$work/console.log" -serial "pipe:$work/serial" -qmp "pipe:$work/monitor" -drive "file=$work/states,format=qcow2,if=none,cache=unsafe" \
    -netdev tap,id=net,ifname=vm0,script=no,downscript=no -device virtio-net-pci,netdev=net,romfile= < /dev/null &
qemu=$!

reply() { read -r -t 300 status <&4 && [ "${status%$'\r'}" = 0 ]; }
in_client() { echo "$*" >&3 && reply; }
qmp() { echo "$1" >&5 && until read -r -t 60 line <&6 || return; [[ $line = '{"'@(return|error)* ]]; do :; done; }
monitor() { qmp "{\"execute\": \"human-monitor-command\", \"arguments\": {\"command-line\": \"$*\"}}" && [[ $line = '{"return": ""}'* ]]; }
has_contents() { cmp <(yes "$1" | head -c 40000) "$M/$1"; }
all_have_contents() { for name in "$@"; do has_contents "$name" || return; done; }

qmp '{"execute": "qmp_capabilities"}'
check "the client boots and mounts" eval 'reply && in_client grep cairn /proc/mounts'
for round in $(seq "${ROUNDS:-20}"); do
    job=job$round
    check "$job: it writes in a new directory" in_client "mkdir /mnt/$job && save $job/first && { keep_saving $job & }"
    check "$job: a snapshot" monitor savevm state
    check "$job: it syncs reports" in_client "save $job/report1 && save $job/report2 && save $job/report3"
    check "$job: the revert" monitor loadvm state
    in_client "for n in 1 2 3 4 5 6; do save $job/upload\$n; done; touch /tmp/stop; wait"
    check "$job: the reports are as they were" all_have_contents "$job"/{first,report1,report2,report3}
    check "$job: no file has the contents of another" eval "(cd '$M' && ! for name in $job/*; do head -1 \$name | grep -avx \$name; done | grep -a .)"
    check "$job: it writes again" eval "wait_for 60 in_client 'save $job/again\$RANDOM'"
done
check "its sessions have ended" test "$(grep -c 'session.expired.*cause=crashed' "$D/m1/log")" -ge "${ROUNDS:-20}"
check "the metadata is sound" "$cairn" fsck --cluster "$D"
kill -9 $qemu
wait $qemu 2> /dev/null || true
