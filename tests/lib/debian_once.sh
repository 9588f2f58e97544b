#!/bin/bash
# Makes what the tests with tests/lib/debian.sh share:  debian_once.sh packages|tree DIRECTORY
set -eu
rm -rf "$2"
case $1 in
packages) # optimising, symbols for a debugger and packages of them would take two thirds of the time; the release build tests -O2
    DEB_CFLAGS_APPEND="-g0 -Og" DEB_BUILD_OPTIONS="parallel=$(nproc) nostrip" sh "$(dirname "$0")/../../packaging/build-deb.sh" "$2" "${DEBIAN_SUITE:-}"
    rm -rf "$2/source" ;;
tree) # all suites have the script of sid, but debootstrap does not know the names of later ones
    unshare --mount --propagation slave debootstrap --variant=minbase "${DEBIAN_SUITE:-bookworm}" "$2" "${DEBIAN_MIRROR:-http://deb.debian.org/debian}" sid ;;
esac
echo "ok build/$1"
