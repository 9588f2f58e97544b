#!/bin/bash
# The README's first command, from a fresh clone on bare trees of Debian 12 and 13. Their compilers do not warn.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0093-quickstart
. "$lib/debian.sh"
D=$tree/none # the cluster is inside the tree

# It downloads by the network of the machine. All its processes and mounts end with it.
quickstart() {
    unshare --mount --pid --fork --kill-child sh -c 'mount --rbind /dev "$0/dev" && mount -t proc proc "$0/proc" &&
        exec chroot "$0" env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin /cairn/quickstart.sh' "$tree"
}
for suite in bookworm trixie; do
    [ $suite = bookworm ] || unset DEBIAN_TREE
    DEBIAN_SUITE=$suite check "$suite: a bare tree" make_tree
    leave_tree
    check "$suite: a fresh clone" git clone -q "$top" "$tree/cairn"
    check "$suite: ./quickstart.sh" quickstart
    cp "$work/step.out" "$work/$suite.out"
    check "$suite: what it has copied is equal" grep -qx "all equal" "$work/$suite.out"
    refuse "$suite: the compiler does not warn" 1 '^0$' grep -c warning: "$tree/cairn/build/release/quickstart.log"
    rm -rf --one-file-system "$tree"
done
