#!/bin/bash
# `make binary-tarball` on Debian 11, whose glibc, libfuse and OpenSSL are too old for Cairn: installed, upgraded, removed.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0142-tarball
. "$here/installed.sh"
unpack_tarball() {
    XZ_OPT=-0 flock "$build" make -s -C "$build" binary-tarball && mkdir "$tree/tarball" &&
        tar -xf "$build/$release_name-linux-$(uname -m).tar.xz" --strip-components=1 -C "$tree/tarball"
}
check "a bare Debian 11" make_tree bullseye
check "with systemd, and the settings of its OpenSSL" add_packages systemd-sysv dbus openssl
check "the tarball" unpack_tarball
machines_start
check "install" on_each /tarball/install
check_cluster
check "no library of the system is used" on n1 sh -c "grep '\.so' /proc/$(pid_of metaserver)/maps > /tmp/used && ! grep -v /lib/cairn/ /tmp/used"
check "host names are resolved" on n1 sh -c 'echo "10.0.0.12 second" >> /etc/hosts && cairn status --cluster second:7001'

starts() { on n1 journalctl _PID="$pid" -b | grep -c meta.start; }
has_restarted() { on web1 sh -c 'mktemp -p /mnt/cairn && sync /mnt/cairn' && [ "$(starts)" -gt "$before" ]; }
pid=$(pid_of metaserver)
before=$(starts)
on n1 truncate -s 0 /var/lib/cairn/m1/database/data.mdb
check "R31: a metaserver with a damaged database executes itself" wait_for 60 has_restarted

on n1 sh -c 'cd /usr/local && mkdir lib/cairn/old && touch lib/cairn/old/libc.so.6 && echo lib/cairn/old/libc.so.6 >> lib/cairn/installed'
on n1 sh -c 'echo "unknown = 1" >> /etc/cairn/metaserver.conf'
check "a server is not restarted with a configuration that it refuses" prints 'cairn-metaserver still runs' on n1 sh -c '/tarball/install 2>&1'
check "so it keeps running" test "$(pid_of metaserver)" = "$pid"
on n1 sed -i '/^unknown = 1$/d' /etc/cairn/metaserver.conf
check_upgrade /tarball/install
check "the libraries of an older tarball are gone" on n1 test ! -e /usr/local/lib/cairn/old
check_removal /tarball/install --remove
