#!/bin/sh
# Builds the packages of debian/ from the sources that git knows:  build-deb.sh DIRECTORY [SUITE]
# They are built in DIRECTORY/source, because dpkg-buildpackage writes into its source tree and beside it.
# They run only on the release of Debian that has built them. SUITE names another one, such as trixie. That needs root, debootstrap and
# a mirror (DEBIAN_MIRROR). That system gets GCC 16 from install-gcc.sh, which needs micromamba, or with CC=clang-22 its own package.
set -eu
export DEB_BUILD_PROFILES="${DEB_BUILD_PROFILES:+$DEB_BUILD_PROFILES }pkg.cairn.own-compiler" # see debian/control
source=$(cd "$(dirname "$0")/.." && pwd)
directory=${1:?usage: build-deb.sh DIRECTORY [SUITE]} suite=${2:-}
[ -n "$suite" ] || (cd "$source" && command -v dpkg-buildpackage > /dev/null && dpkg-checkbuilddeps) ||
    { echo "tools for the packages are missing; install them: sh $source/packaging/install-packages.sh deb" >&2; exit 1; }
[ -z "$suite" ] || [ "${CC:-}" = clang-22 ] || command -v micromamba > /dev/null ||
    { echo "GCC 16 for $suite is installed by micromamba, which is not in PATH; install it, or set CC=clang-22" >&2; exit 1; }
case $directory in /*) ;; *) directory=$PWD/$directory ;; esac
rm -rf "$directory"
mkdir -p "$directory/source"
cd "$source"
if [ -e .git ]; then git ls-files -z --cached --others --exclude-standard; else find . -type f -print0; fi |
    tar --null --no-recursion -T - -cf - | tar -C "$directory/source" -xf -
cd "$directory/source"
if [ -n "$suite" ]; then
    root=$directory/root
    unshare --mount debootstrap --variant=minbase "$suite" "$root" "${DEBIAN_MIRROR:-http://deb.debian.org/debian}"
    cp -r /etc/apt/apt.conf.d/. "$root/etc/apt/apt.conf.d/" # it may name a proxy
    if [ "${CC:-}" != clang-22 ]; then
        sh packaging/install-gcc.sh "$root"
        export CC=/usr/local/bin/gcc
    fi
    cd "$directory" && mv source "$root/source"
    # shellcheck disable=SC2016
    unshare --mount sh -ec 'mount -t proc proc "$0/proc"
        exec chroot "$0" sh -ec "sh /source/packaging/install-packages.sh deb; sh /source/packaging/build-deb.sh /packages"' "$root"
    mv "$root"/packages/*.deb "$directory"
    rm -rf --one-file-system "$root"
else
    [ -x configure ] || ./autogen.sh
    DEB_BUILD_OPTIONS=${DEB_BUILD_OPTIONS:-parallel=$(nproc)} dpkg-buildpackage -b -us -uc
fi
ls "$directory"/*.deb
