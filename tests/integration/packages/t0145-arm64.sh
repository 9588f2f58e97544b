#!/bin/bash
# All is built for arm64 with warnings as errors. The unit tests and a few seeds of each simulator run under qemu-user, and each
# architecture reads the other's data directories (arm64_data.sh). That shows an unsigned char, other system calls and structs, and
# ISA-L's other code for CRCs and parity. It does not show the weaker order of memory, nor larger pages.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0145-arm64
. "$lib/debian.sh"
trap 'code=$?; leave_tree; (exit $code); finish' EXIT
add_compiler() {
    chroot "$tree" sh -c 'dpkg --add-architecture arm64 && apt-get update -q' &&
        add_packages make gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user e2fsprogs iproute2 \
            {pkgconf,zlib1g-dev,lib{c6,cunit1,event,fuse3,inih,isal,jansson,lmdb,ssl}-dev}:arm64
}
# Debian 14 is the first with a GCC 16 for arm64. Also, the qemu of Debian 12 needs over 20 GiB for the maps of LMDB.
check "a bare Debian 14" make_tree forky
check "a compiler and libraries for arm64" add_compiler
leave_tree
check "the archive" unpack_archive "$tree/cairn"
check "it builds" in_tree nice sh -c "cd /cairn && ./configure -q --host=aarch64-linux-gnu --enable-werror CFLAGS=-O1 && make -sk -j$(nproc) check-programs"
[ $failed_steps -eq 0 ] || exit 1

# Tests start metaservers, and these execute themselves, so the kernel must know qemu. From Linux 6.7 on a user namespace can have
# its own list of interpreters. qemu's default processor has pointer authentication and SVE, which are slow to emulate.
cat > "$tree/emulate" << 'E'
mount -t proc proc /proc
mount -t binfmt_misc none /mnt
cat /usr/share/qemu/binfmt.d/qemu-aarch64.conf > /mnt/register
ip link set lo up
ulimit -d $((6 << 20))
cd /cairn
QEMU_CPU=neoverse-n1 "$@"
E
passes() { # PROGRAM ARGUMENT...; with the variables in $settings
    unshare --map-root-user --mount --net --pid --fork --kill-child \
        chroot "$tree" env -i PATH=/usr/sbin:/usr/bin TEST_PERCENT=10 ${settings:-} sh -e /emulate "$@" > "$work/${1##*/}.out" 2>&1 &&
        grep -q '^ok' "$work/${1##*/}.out" || { grep -v '^ok' "$work/${1##*/}.out"; false; }
}
for program in $(cd "$tree/cairn" && find tests/unit -name 'test-*' ! -name test-fuse -type f -executable | sort); do
    check "${program##*/}" passes "$program"
done
# qemu-user does not pass the ioctl FUSE_DEV_IOC_CLONE on, so nothing can mount.
check "test-fuse, without a mount" passes tests/unit/fuse/test-fuse fuse/pure fuse/invalidate

simulate() { settings=${*:2} check "sim-$1, ${*:2}" passes "tests/sim/sim-$1"; } # NAME SETTING...
for name in raft meta chain planner deleg; do simulate $name SEEDS=5; done
simulate ring SIZES=10
simulate cluster SEED=1 SEEDS=3 LENGTH=60
simulate mirror SEED=2 LENGTH=60

"$lib/own_network.sh" bash "$here/arm64_data.sh" "$tree" || not_ok "each architecture reads the other's data"
