# Packages of these sources, and a bare Debian for them, both below $work. Sourced after integration.sh.
# It needs a mirror of Debian (DEBIAN_MIRROR). CAIRN_DEBS names a directory with packages that were built already,
# DEBIAN_TREE one that debootstrap has filled with Debian 12, and DEBIAN_TREE_trixie one with that suite.
tree=$work/tree packages=$work/packages
build_packages() {
    if [ -n "${CAIRN_DEBS:-}" ]; then mkdir "$packages" && cp "$CAIRN_DEBS"/*.deb "$packages"; else
        "$lib/debian_once.sh" packages "$packages"
    fi
}
make_tree() { # [SUITE]
    local ready=DEBIAN_TREE${1:+_$1}
    if [ -n "${!ready:-}" ]; then cp -a "${!ready}" "$tree"; else
        DEBIAN_SUITE=${1:-${DEBIAN_SUITE:-}} "$lib/debian_once.sh" tree "$tree"
    fi && cp /etc/resolv.conf "$tree/etc/" && cp -r /etc/apt/apt.conf.d/. "$tree/etc/apt/apt.conf.d/" &&
        mount -t proc proc "$tree/proc" && mount -t tmpfs run "$tree/run" && chroot "$tree" apt-get update -q
}
leave_tree() { for place in run proc; do umount -l "$tree/$place" 2> /dev/null; done; }
install() { # DIRECTORY PACKAGES...: those of the directory, and others of Debian
    local directory=$1; shift
    mkdir -p "$tree/packages" && rm -f "$tree"/packages/* && cp "$directory"/cairn-{server,client,tools}_*.deb "$tree/packages/" &&
        chroot "$tree" env DEBIAN_FRONTEND=noninteractive sh -c 'apt-get install -y -q --no-install-recommends /packages/*.deb "$@"' sh "$@"
}
add_packages() { chroot "$tree" env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "$@"; }
add_gcc() { sh "$top/packaging/install-gcc.sh" "$tree"; } # needs micromamba
# in_tree COMMAND...: after leave_tree. It has the network of the machine. All its processes and mounts end with it.
in_tree() {
    [ -e "$tree/dev/fuse" ] || mknod -m 666 "$tree/dev/fuse" c 10 229
    unshare --mount --pid --fork --kill-child sh -c 'mount --rbind "$0" "$0" && mount -t proc proc "$0/proc" &&
        exec chroot "$0" env -i HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$@"' "$tree" "$@"
}

release_name=cairn-$(sed -n 's/^AC_INIT(\[cairn\], \[\([0-9.]*\)\].*/\1/p' "$top/configure.ac")
archive=$work/$release_name.tar.xz
# By `make dist`. Tests share the build directory, so they take turns.
make_archive() { flock "$build" sh -c 'XZ_OPT=-0 make -s -C "$0" dist && mv "$0/${1##*/}" "$1"' "$build" "$archive"; }
unpack_archive() { make_archive && mkdir -p "$1" && tar -xf "$archive" --strip-components=1 -C "$1"; } # DIRECTORY
