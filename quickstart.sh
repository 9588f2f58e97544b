#!/bin/bash
# Builds Cairn, starts a cluster on this machine, mounts it and runs the main job on real files while
# servers are killed. Leaves the cluster running. It uses sudo only to install missing packages.
#   ./quickstart.sh [DIRECTORY]     default: ~/cairn-dev with the mount at DIRECTORY/mnt
# It needs GCC 16, or clang 22 with CC=clang-22. install-packages.sh checks that, and says how to get one.
set -eu
cd "$(dirname "$0")"
src=$PWD
directory=${1:-$HOME/cairn-dev}
mount=$directory/mnt
build=$src/build/release
say() { printf '\n== %s\n' "$*"; }
run() { printf '$ %s\n' "$*"; "$@"; }

[ -e /dev/fuse ] || { echo "mounting needs /dev/fuse; try: sudo modprobe fuse; for a container: --device /dev/fuse" >&2; exit 1; }

say "Installing packages and building"
sh packaging/install-packages.sh build
echo "building; this takes a minute or two"
mkdir -p "$build"
logged() { "$@" > "$build/quickstart.log" 2>&1 || { tail -20 "$build/quickstart.log"; exit 1; }; }
[ -x configure ] || logged ./autogen.sh # make keeps it up to date
[ -e "$build/Makefile" ] && [ "$build/Makefile" -nt configure ] || (cd "$build" && "$src/configure" -q CFLAGS="-O2 -g")
logged make -s -C "$build" -j"$(nproc)"
PATH=$build/tools:$PATH
export PATH

say "Starting a cluster: 3 metaservers, 4 chunkservers, 2 replicas"
mkdir -p "$mount"
work=$(mktemp -d "${TMPDIR:-/var/tmp}/cairn-quickstart.XXXXXX")
trap 'rm -rf "$work"' EXIT
run cairn dev up --dir "$directory" --mount "$mount" | tee "$work/up"
[ "${PIPESTATUS[0]}" = 0 ] || exit 1
page=$(grep -o 'http://.*' "$work/up" || echo "the dashboard did not start; see $directory/web/log")

round=$(date +%s)
here=$mount/quickstart-$round
mkdir "$here"

say "Writing a directory tree and a large file while the leader and a chunkserver are killed"
run cairn status --cluster "$directory"
head -c 256M /dev/urandom > "$work/large"
(
    sleep 0.5; cairn dev kill --dir "$directory" leader
    sleep 1; cairn dev kill --dir "$directory" c2
) &
killer=$!
run cp -r /usr/include/linux "$here/tree"
run cp "$work/large" "$here/large"
wait $killer

say "Reading the files back and comparing them"
run diff -r /usr/include/linux "$here/tree"
run cmp "$work/large" "$here/large"
run cairn cp --cluster "$directory" "cairn:/quickstart-$round/large" "$work/copy"
run cmp "$work/large" "$work/copy"
echo "All files match."

say "Restarting the killed servers and waiting for them to resync"
run cairn dev start --dir "$directory" all
for _ in $(seq 60); do
    cairn health --cluster "$directory" > /dev/null 2>&1 && break
    sleep 0.5
done
run cairn status --cluster "$directory"

cat <<T

The cluster is still running, and is mounted at $mount. Try:
  cp -r /usr/share/doc $mount/
  $build/tools/cairn status --cluster $directory
  $build/tools/cairn dev kill --dir $directory leader      and then: cairn dev start --dir $directory all
Open the dashboard:
  $page
Stop the cluster:
  $build/tools/cairn dev down --dir $directory
T
