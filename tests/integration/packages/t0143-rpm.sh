#!/bin/bash
# The rpm of the archive's spec: installed, upgraded, removed. Debian's rpm builds and installs it, on Debian 12.
# So this does not test the names of its dependencies, nor SELinux.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0143-rpm
. "$here/installed.sh"
build_rpm() {
    make_archive && nice rpmbuild -tb --nodeps -D "_topdir $work/rpm" -D "_dbpath $work/rpm/db" -D 'optflags -O0' "$archive" &&
        cp "$work"/rpm/RPMS/*/"$release_name"-*.rpm "$tree/cairn.rpm"
}
check "a bare Debian 12" make_tree
check "with rpm and the libraries" add_packages systemd-sysv dbus rpm fuse3 libevent-extra-2.1-7 libinih1 libisal2 libjansson4 liblmdb0
check "rpmbuild" build_rpm
machines_start
check "install" on_each rpm -i --nodeps /cairn.rpm
check_cluster
check_upgrade rpm --reinstall --nodeps /cairn.rpm
check_removal rpm -e cairn
