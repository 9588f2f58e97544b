#!/bin/bash
# From the archive of `make dist`, on a bare Debian 13 with GCC 16, as a user with sudo: ./quickstart.sh, then `sudo make install`.
# That gives a cluster under systemd which comes back after a boot.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0141-from-source
. "$here/installed.sh"
source=/home/ann/cairn
add_user() {
    add_packages sudo systemd-sysv dbus && chroot "$tree" useradd -m ann && echo 'ann ALL=(ALL) NOPASSWD: ALL' > "$tree/etc/sudoers.d/ann" &&
        unpack_archive "$tree$source" && chroot "$tree" chown -R ann: $source
}
as_ann=(setpriv --reuid ann --regid ann --init-groups --reset-env)

check "a bare Debian 13" make_tree trixie
check "GCC 16" add_gcc
check "a user with sudo, and the archive" add_user
leave_tree
check "./quickstart.sh" in_tree "${as_ann[@]}" $source/quickstart.sh
cp "$work/step.out" "$work/quickstart.out"
check "what it has copied is equal" grep -qx "All files match." "$work/quickstart.out"
check "it has needed no autoconf and no CUnit" test ! -e "$tree/usr/bin/autoconf" -a ! -e "$tree/usr/include/CUnit"
check "root owns nothing in the home" test -z "$(find "$tree/home/ann" -user root)"
check "a second time it needs no sudo" in_tree "${as_ann[@]}" --no-new-privs sh $source/packaging/install-packages.sh
rm -rf "$tree/home/ann/cairn-dev"

machines_start
check "the compiler has not warned" sh -c "! grep -A6 warning: '$tree$source/build/release/quickstart.log'"
check "sudo make install" on_each "${as_ann[@]}" sudo make -C $source/build/release install
check_cluster
check_removal make -C $source/build/release uninstall
