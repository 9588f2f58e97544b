#!/bin/bash
# The kernel's NFS server exports a mount, while another host changes the files. With fs.leases-enable=0, as docs/guide/gateways.md
# demands, an NFS client sees the change at its next open. Without it, the client keeps a delegation that nothing recalls, and reads
# stale data. A program's own lease (F_SETLEASE) is not broken either.
. "$(dirname "$0")/../../lib/integration.sh"
. "$lib/in_vm.sh"

# What exportfs, rpc.mountd and rpc.nfsd would tell the kernel. Their package would start an NFS server on the developer's machine.
start_server() {
    local never=2147483647 options=$((0x2000 | 0x400)) # fsid=0,no_subtree_check
    modprobe -a nfsd nfsv4 && mount -t nfsd nfsd /proc/fs/nfsd && mkdir -p /var/lib/nfs/v4recovery &&
        echo -3 > /proc/fs/nfsd/versions && echo tcp 2049 > /proc/fs/nfsd/portlist && echo 2 > /proc/fs/nfsd/threads &&
        echo Y > /proc/fs/nfsd/v4_end_grace &&
        echo "nfsd 127.0.0.2 $never client" > /proc/net/rpc/auth.unix.ip/channel &&
        echo "client /mnt/cairn $never $options 65534 65534 0" > /proc/net/rpc/nfsd.export/channel &&
        echo "client 1 \\x00000000 $never /mnt/cairn" > /proc/net/rpc/nfsd.fh/channel
}
mount_client() { mkdir /mnt/nfs && mount -i -t nfs4 -o vers=4.2,addr=127.0.0.2,clientaddr=127.0.0.2 127.0.0.2:/ /mnt/nfs; }
reads() { grep -x "$1" "$2" || ! cat "$2"; } # TEXT FILE
is_changed_elsewhere() { tell change && hear changed && reads new "/mnt/cairn/$1"; } # NAME
# F_GETLEASE says F_UNLCK as soon as the kernel begins to break a lease.
keeps_lease() { # FILE COMMAND...
    local fd
    exec {fd}< "$1"
    perl -e 'fcntl(STDIN, 1024, 0) or die "F_SETLEASE: $!\n"' <&$fd && "${@:2}" && perl -e 'exit(fcntl(STDIN, 1025, 0) != 0)' <&$fd
}

exports_mount() {
    vm_install_client
    check "the mount" mount -t cairn /etc/cairn /mnt/cairn
    check "the kernel exports it" start_server
    check "an NFS client mounts it" mount_client
    [ $failed_steps -eq 0 ] || return

    check "control: the client gets a delegation" eval 'reads old /mnt/nfs/delegated && grep DELEG /proc/locks'
    check "control: another host changes that file" is_changed_elsewhere delegated
    check "control: the client still reads the old contents" reads old /mnt/nfs/delegated
    check "control: another host's change breaks no local lease" keeps_lease /mnt/cairn/leased is_changed_elsewhere leased

    sysctl -qw fs.leases-enable=0
    check "without leases, the client reads a file" reads old /mnt/nfs/plain
    check "another host changes that file" is_changed_elsewhere plain
    check "the client reads the new contents at its next open" reads new /mnt/nfs/plain
    refuse "a program gets no lease" 22 'Invalid argument' perl -e 'fcntl(STDIN, 1024, 0) or die "$!\n"' < /mnt/cairn/plain
}

vm_begin t0234-knfsd
cluster_up
files="delegated leased plain"
for name in $files; do echo old > "$M/$name"; done
vm_start exports_mount
for name in $files; do
    hear change || break
    echo new | dd of="$M/$name" conv=notrunc,fsync status=none # the same inode and the same size
    tell changed
done
vm_wait
