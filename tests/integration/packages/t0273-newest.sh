#!/bin/bash
# ./quickstart.sh with the newest releases that can be installed: the compiler and libraries of Debian unstable, OpenSSL and ISA-L
# of conda-forge, and uutils as the core utilities. LMDB 1.0 has a stand-in (lmdb_one.c). The mount is then replaced, flushed and
# unmounted.
# shellcheck source=tests/lib/integration.sh
. "$(dirname "$0")/../../lib/integration.sh"
begin t0273-newest
# shellcheck source=tests/lib/debian.sh
. "$lib/debian.sh"
D=$tree/none # the cluster is inside the tree
leave() { local code=$?; leave_tree; return $code; }
trap 'leave; finish' EXIT
prefix=/opt/conda programs=/cairn/build/release

add_uutils() { add_packages rust-coreutils && chroot "$tree" sh -c 'ln -s /usr/lib/cargo/bin/coreutils/* /usr/local/bin'; }
add_conda() {
    micromamba create -q -y -r "$work/downloads" -p "$tree$prefix" --relocate-prefix $prefix --override-channels -c conda-forge \
        --no-deps openssl isa-l && echo $prefix/lib > "$tree/etc/ld.so.conf.d/00-conda.conf" && chroot "$tree" ldconfig
}
add_stand_in() {
    in_tree sh -c 'sh /cairn/packaging/install-packages.sh build &&
        gcc -shared -fPIC -o /usr/local/lib/lmdb_one.so /cairn/tests/integration/packages/lmdb_one.c' &&
        echo /usr/local/lib/lmdb_one.so > "$tree/etc/ld.so.preload"
}
show_versions() {
    in_tree dpkg-query -W gcc lib{fuse3,lmdb,event,jansson,inih}-dev zlib1g-dev rust-coreutils mount
    basename -s .json "$tree$prefix"/conda-meta/*.json
}
uses_conda() { in_tree ldd $programs/chunkserver/cairn-chunkserver | grep -cE "lib(ssl|crypto|isal)\.so.* => $prefix/" | grep -x 3; }

check "a bare Debian unstable" make_tree sid
check "uutils" add_uutils
check "the libraries of conda-forge" add_conda
leave_tree
check "the archive" unpack_archive "$tree/cairn"
check "the libraries of Debian, and the stand-in" add_stand_in
check "the core utilities are uutils" grep uutils <(in_tree sync --version)
show_versions | sed 's/^/# /'
[ "$failed_steps" -eq 0 ] || exit 1

# All processes end with in_tree, so one script has all steps that need the cluster.
cat > "$tree/steps" << E
export C_INCLUDE_PATH=$prefix/include LIBRARY_PATH=$prefix/lib PKG_CONFIG_PATH=$prefix/lib/pkgconfig
/cairn/quickstart.sh
mount=/root/cairn-dev/mnt
cp /cairn/fuse/umount.fuse.cairn $programs/fuse/cairn-mount /usr/sbin
cairn-mount --replace \$mount
echo flushed > \$mount/first && $programs/tools/cairn flush \$mount/first
echo unmounted > \$mount/second && umount -c \$mount
$programs/tools/cairn cat --cluster /root/cairn-dev cairn:/second
E
check "./quickstart.sh, a replacement, a flush and an unmount" in_tree sh -e /steps
cp "$work/step.out" "$work/steps.out"
check "what it has copied is equal" grep -qx "All files match." "$work/steps.out"
check "the last file has arrived" grep -qx unmounted "$work/steps.out"
check "the programs use the libraries of conda-forge" uses_conda
refuse "the compiler does not warn" 1 '^0$' grep -c warning: "$tree$programs/quickstart.log"
