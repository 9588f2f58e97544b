#!/bin/bash
# The README's first command, as root, from a fresh clone on a bare Debian 12. It refuses Debian's gcc, and so does configure.
# With the GCC 16 of install-gcc.sh it works, without a warning, and the programs need nothing from that compiler's directory.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0093-quickstart
. "$lib/debian.sh"
D=$tree/none # the cluster is inside the tree
wants_gcc() { ! in_tree "$@" > "$work/refusal" 2>&1 && grep 'needs GCC 16' "$work/refusal" || ! cat "$work/refusal"; } # COMMAND...
stand_alone() {
    readelf -d "$tree"/cairn/build/release/{tools/cairn,fuse/cairn-mount,{meta,chunk}server/cairn-*server} > "$work/dynamic" &&
        ! grep -E 'R(UN)?PATH|lib(gcc_s|atomic)' "$work/dynamic"
}

check "a bare tree" make_tree
leave_tree
check "a fresh clone" git clone -q "$top" "$tree/cairn"
check "./quickstart.sh refuses Debian's gcc" wants_gcc /cairn/quickstart.sh
check "so does configure" wants_gcc sh -c 'cd /cairn && ./autogen.sh && cd /tmp && /cairn/configure -q'
check "GCC 16" add_gcc
check "./quickstart.sh" in_tree /cairn/quickstart.sh
cp "$work/step.out" "$work/quickstart.out"
check "what it has copied is equal" grep -qx "All files match." "$work/quickstart.out"
refuse "the compiler does not warn" 1 '^0$' grep -c warning: "$tree/cairn/build/release/quickstart.log"
check "no program needs a library of the compiler" stand_alone
rm -rf --one-file-system "$tree"
