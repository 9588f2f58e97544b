#!/bin/bash
# Builds the last release from the repository's history:  last_release.sh DIRECTORY
# A release is the commit that added its file to tests/golden/releases. The directory is laid out like a build.
set -eu
top=$(cd "$(dirname "$0")/../.." && pwd)
programs=(tools/cairn fuse/cairn-mount metaserver/cairn-metaserver chunkserver/cairn-chunkserver)
newest=$(cd "$top" && printf '%s\n' tests/golden/releases/*.tar.xz | sort -V | tail -1)
if [ "$(git -C "$top" rev-parse --is-shallow-repository)" != false ]; then
    echo "not ok build/last: this needs a clone with its history (git fetch --unshallow)"
    exit 1
fi
commit=$(git -C "$top" log -1 --format=%H --diff-filter=A -- "$newest")
[ -n "$commit" ] || { echo "not ok build/last: $newest is not committed"; exit 1; }

rm -rf "$1"
mkdir -p "$1/source"
git -C "$top" archive "$commit" | tar -x -C "$1/source"
cd "$1/source"
./autogen.sh > /dev/null 2>&1
./configure -q --disable-werror --disable-dependency-tracking CFLAGS='-O0 -w'
make -s -j"$(nproc)" "${programs[@]}" > /dev/null
cp --parents "${programs[@]}" ..
cd ..
rm -rf source
echo "ok build/last"
