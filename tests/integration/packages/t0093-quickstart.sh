#!/bin/bash
# The README's first command, as root, from a fresh clone on a bare Debian 12. Its compiler does not warn.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0093-quickstart
. "$lib/debian.sh"
D=$tree/none # the cluster is inside the tree

check "a bare tree" make_tree
leave_tree
check "a fresh clone" git clone -q "$top" "$tree/cairn"
check "./quickstart.sh" in_tree /cairn/quickstart.sh
cp "$work/step.out" "$work/quickstart.out"
check "what it has copied is equal" grep -qx "All files match." "$work/quickstart.out"
refuse "the compiler does not warn" 1 '^0$' grep -c warning: "$tree/cairn/build/release/quickstart.log"
rm -rf --one-file-system "$tree"
