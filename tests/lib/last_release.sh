#!/bin/bash
# Builds the release before this tree's version, from the repository's history:  last_release.sh DIRECTORY
# LAST_COMMIT= names another commit.
# A release is the commit that added its file to tests/golden/releases. The directory gets its packages, and their programs laid out like a build.
set -eu
top=$(cd "$(dirname "$0")/../.." && pwd)
programs=(tools/cairn fuse/cairn-mount metaserver/cairn-metaserver chunkserver/cairn-chunkserver)
if [ "$(git -C "$top" rev-parse --is-shallow-repository)" != false ]; then
    echo "not ok build/last: this needs a clone with its history (git fetch --unshallow)"
    exit 1
fi
version=$(grep -oP '^AC_INIT\(\[cairn\], \[\K[0-9.]+' "$top/configure.ac")
last=${LAST_COMMIT:-$(basename -s .tar.xz "$top"/tests/golden/releases/*.tar.xz | grep -vxF "$version" | sort -V | tail -1)}
commit=${LAST_COMMIT:-$(git -C "$top" log -1 --format=%H --diff-filter=A -- "tests/golden/releases/$last.tar.xz")}
[ -n "$commit" ] || { echo "not ok build/last: release $last is not committed"; exit 1; }
[ "$(cat "$1/commit" 2> /dev/null)" != "$commit" ] || { echo "ok build/last: $last, built before"; exit 0; }

rm -rf "$1"
mkdir -p "$1/tree"
git -C "$top" archive "$commit" | tar -x -C "$1/tree"
cd "$1"
CC=gcc DEB_CFLAGS_APPEND="-g0 -O0 -w" DEB_BUILD_OPTIONS="parallel=$(nproc) nostrip" sh tree/packaging/build-deb.sh "$PWD/packages" > /dev/null
(cd packages/source/debian/build && cp --parents "${programs[@]}" "$OLDPWD")
rm -rf tree packages/source
echo "$commit" > commit
echo "ok build/last: $last"
