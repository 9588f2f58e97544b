#!/bin/sh
# Packs the build of the working directory as NAME.tar.xz, with all libraries and their loader:  build-tarball.sh NAME
# The programs name that loader by its installed path. So they need no wrapper, and can execute /proc/self/exe.
set -eu
command -v patchelf > /dev/null || { echo "the tarball needs patchelf; on Debian: apt-get install patchelf" >&2; exit 1; }
umask 022
name=$1 build=$PWD stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
"$MAKE" -s install DESTDIR="$stage" prefix=/usr/local unitdir=/usr/local/lib/systemd/system > /dev/null
install -D "$(dirname "$0")/install-tarball.sh" "$stage/$name/install"
mv "$stage/usr/local" "$stage/$name/files"
cd "$stage/$name/files"

programs="bin/cairn $(find sbin -name 'cairn-*' ! -name cairn-gateway)" # that one is a script
loader=$(basename "$(patchelf --print-interpreter bin/cairn)")
# shellcheck disable=SC2086
libraries="$(ldd $programs | sed -n 's|^[^/]*\(/[^ ]*\) (0x.*|\1|p' | sort -u)"
# glibc loads libgcc only for a backtrace, so ldd does not list it. Take the system's: the compiler may have its own.
libraries="$libraries $(echo "$libraries" | sed -n 's|/libc\.so\.6$|/libgcc_s.so.1|p')"
# Each set has a directory of its own: a program that starts during an upgrade must not get a mixture.
# shellcheck disable=SC2086
set=lib/cairn/$(cat $libraries | sha256sum | cut -c 1-12)
mkdir -p "$set" share/doc/cairn/libraries
for library in $libraries; do
    install "$library" "$set"
    if package=$(dpkg-query -S "*/$(realpath "$library" | rev | cut -d/ -f1,2 | rev)" 2> /dev/null); then
        package=${package%%: *}
        cp "/usr/share/doc/${package%:*}/copyright" "share/doc/cairn/libraries/$(dpkg-query -W -f '${Package}_${Version}' "$package")"
    else
        echo "the tarball lacks the copyright notice of $library; add it before you pass the tarball on" >&2
    fi
done
for program in $programs; do
    strip --strip-debug "$program"
    patchelf --set-interpreter "/usr/local/$set/$loader" "$program"
    patchelf --force-rpath --set-rpath "/usr/local/$set" "$program" # unlike RUNPATH, this counts for libraries of libraries
done
tar -C "$stage" --owner=0 --group=0 -cJf "$build/$name.tar.xz" "$name"
echo "$build/$name.tar.xz"
