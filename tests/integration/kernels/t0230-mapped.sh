#!/bin/bash
# L66: no store through a mapping is lost, although the kernel has begun to write it back when another host asks for the file, or
# when the program renames it or the mount ends. The link is slower than the processor, as it is without emulation.
# CASES="...": only these of mapped.py.
. "$(dirname "$0")/../../lib/integration.sh"
. "$lib/in_vm.sh"
cases=${CASES:-$(python3 "$here/mapped.py")}
run_case() { check "host $2: ${1//_/ }" timeout 150 python3 "$here/mapped.py" "$1" "$3" "$2"; grep '^# ' "${step_output:-$work/step.out}"; } # CASE HOST MOUNT

# No close follows the stores, so nothing but the mount can wait for them.
save_by_mapping() { # FILE [truncate | NEW-NAME]: after a rename the machine is reset at once
    python3 - "$@" << 'P'
import ctypes, mmap, os, sys
libc, size = ctypes.CDLL(None), 20 << 20
libc.mmap.restype = ctypes.c_void_p
file = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
os.ftruncate(file, size)
at = libc.mmap(None, size, mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED, file, ctypes.c_long(0))
if not sys.argv[2:]:
    os.close(file)
for place in range(0, size, 8192):
    ctypes.memset(at + place, 1, 1)
libc.munmap(ctypes.c_void_p(at), size // 2 if os.path.isabs(sys.argv[-1]) and sys.argv[2:] else size) # a rename meets both kinds
if sys.argv[2:] == ["truncate"]:
    emptied = os.open(sys.argv[1], os.O_RDWR | os.O_TRUNC)
    os.posix_fallocate(emptied, 0, size)
    os.fsync(emptied)
    sys.exit(os.pread(emptied, size, 0) != bytes(size))
if sys.argv[2:]:
    os.rename(*sys.argv[1:])
    os.fsync(os.open(os.path.dirname(sys.argv[2]), os.O_RDONLY))
    with open("/proc/sysrq-trigger", "w") as trigger:
        trigger.write("b")
P
}
is_saved() { python3 -c 'import sys; found = open(sys.argv[1], "rb").read()[::8192]; print(sum(found), "of 2560"); sys.exit(sum(found) != 2560)' "$1"; }

shares_files() {
    sysctl -qw vm.dirty_background_bytes=$((800 << 20)) vm.dirty_bytes=$((1600 << 20)) # the defaults with 8 GiB
    tc qdisc add dev eth0 root tbf rate 40mbit burst 64k latency 20ms
    vm_install_client
    check "mount returns" timeout 60 mount -t cairn /etc/cairn /mnt/cairn -o write_buffer=2MiB
    for case in $cases; do tell "$case"; run_case "$case" 0 /mnt/cairn; done
    [ -z "${CASES:-}" ] || return
    check "a file is saved through a mapping, and the mount ends" eval 'save_by_mapping /mnt/cairn/unmounted && umount /mnt/cairn'
    mount -t cairn /etc/cairn /mnt/cairn -o write_buffer=2MiB
    check "no store returns after O_TRUNC" save_by_mapping /mnt/cairn/emptied truncate
    ((failed_steps > 0)) || { tell renaming && save_by_mapping /mnt/cairn/directory/new /mnt/cairn/directory/replaced; }
}

vm_begin t0230-mapped
cluster_up --meta 1 --chunk 2
mkdir "$M/directory" && echo old > "$M/directory/replaced" && sync "$M"
VM_KEEP=CASES vm_start shares_files 2> "$work/vm.errors"
for case in $cases; do hear "$case" && run_case "$case" 1 "$M"; done
[ -z "${CASES:-}" ] && hear renaming || { vm_wait; exit; }
wait $vm 2> /dev/null
check "the first file is whole" is_saved "$M/unmounted"
check "and so is the second, although its host has lost power" is_saved "$M/directory/replaced"
