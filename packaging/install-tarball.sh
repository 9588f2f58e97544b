#!/bin/sh
# Installs this tarball of Cairn in /usr/local, or upgrades an earlier one. If it is broken off, run it again.
#   sudo ./install [--remove]       data and configuration always stay
set -eu
fail() { echo "$0: $*" >&2; exit 1; }
[ "$(id -u)" = 0 ] || fail "this script needs root; run: sudo $0"
umask 022
cd "$(dirname "$0")/files"
prefix=/usr/local
setup=$prefix/libexec/cairn/setup
installed=$prefix/lib/cairn/installed # lists the files of tarballs; no other file is ever removed

files() { find lib/cairn ! -type d && find -- * ! -type d ! -path 'lib/cairn/*'; } # libraries before their programs
remove() { # the files that standard input lists
    while read -r file; do rm -f "$prefix/$file"; done
    find $prefix/lib/cairn $prefix/libexec/cairn $prefix/share/cairn $prefix/share/doc/cairn -depth -type d -empty -delete
}

case $* in
"") ;;
--remove)
    [ -e $installed ] || fail "no tarball is installed"
    [ ! -x $setup ] || $setup remove
    { cat $installed; echo "${installed#"$prefix"/}"; } | remove
    echo "Cairn was removed. /etc/cairn, /var/lib/cairn and the data on the disks were kept."
    exit
    ;;
*) fail "usage: install [--remove]" ;;
esac

version=$(lib/cairn/*/ld*.so* --library-path lib/cairn/* bin/cairn --version) ||
    fail "cannot run the programs. Check that the tarball is for $(uname -m), and that this file system is not mounted noexec"
[ ! -e /usr/sbin/cairn-metaserver ] && [ ! -e /usr/sbin/cairn-mount ] || fail "Cairn is already installed from a package; upgrade the package, or remove it first"
[ -e $prefix/bin/cairn ] && is_upgrade=yes || is_upgrade=

# All is copied before anything is replaced, so a full disk or a power cut leaves no half program.
mkdir -p "${installed%/*}"
files >> $installed
for file in $(files); do
    mkdir -p "$prefix/${file%/*}"
    cp -Pf "$file" "$prefix/$file.new"
    [ -L "$file" ] || chmod a+rX "$prefix/$file.new"
done
sync -f $prefix
for file in $(files); do mv -f "$prefix/$file.new" "$prefix/$file"; done
sync -f $prefix

$setup add
[ -z "$is_upgrade" ] || $setup restart
files > $installed.new
grep -vxFf $installed.new $installed | remove
mv $installed.new $installed
echo "$version is installed in $prefix."
[ -n "$is_upgrade" ] || echo "Next: $prefix/share/doc/cairn/docs/guide/tutorial.md"
