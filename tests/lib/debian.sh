# Packages of these sources, and a bare Debian 12 (DEBIAN_SUITE) for them, both below $work. Sourced after integration.sh.
# It needs a mirror of Debian (DEBIAN_MIRROR). CAIRN_DEBS names a directory with packages that were built already,
# DEBIAN_TREE one that debootstrap has filled.
tree=$work/tree packages=$work/packages
build_packages() {
    if [ -n "${CAIRN_DEBS:-}" ]; then mkdir "$packages" && cp "$CAIRN_DEBS"/*.deb "$packages"; else
        "$lib/debian_once.sh" packages "$packages"
    fi
}
make_tree() {
    if [ -n "${DEBIAN_TREE:-}" ]; then cp -a "$DEBIAN_TREE" "$tree"; else
        "$lib/debian_once.sh" tree "$tree"
    fi && cp /etc/resolv.conf "$tree/etc/" && cp -r /etc/apt/apt.conf.d/. "$tree/etc/apt/apt.conf.d/" &&
        mount -t proc proc "$tree/proc" && mount -t tmpfs run "$tree/run" && chroot "$tree" apt-get update -q
}
leave_tree() { for place in run proc; do umount -l "$tree/$place" 2> /dev/null; done; }
install() { # DIRECTORY PACKAGES...: those of the directory, and others of Debian
    local directory=$1; shift
    mkdir -p "$tree/packages" && rm -f "$tree"/packages/* && cp "$directory"/cairn-{server,client,tools}_*.deb "$tree/packages/" &&
        chroot "$tree" env DEBIAN_FRONTEND=noninteractive sh -c 'apt-get install -y -q --no-install-recommends /packages/*.deb "$@"' sh "$@"
}
