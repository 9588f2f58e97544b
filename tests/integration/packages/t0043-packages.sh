#!/bin/bash
# The packages of `make deb` on a bare Debian 12: installed, upgraded over a running older build, removed.
# Nothing of them is left then but data and configuration.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0043-packages
. "$lib/debian.sh"
D=$tree/none # no cluster of cairn dev
# Downloads come by the network of the machine; what was installed runs in one of its own.
"$lib/own_network.sh" sleep infinity &
keeper=$!
wait_for 10 bash -c "[ \"\$(readlink /proc/$keeper/ns/net)\" != \"\$(readlink /proc/self/ns/net)\" ]"
cat > "$work/inside" << E
#!/bin/sh
exec nsenter --net=/proc/$keeper/ns/net chroot "$tree" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root DEBIAN_FRONTEND=noninteractive "\$@"
E
chmod +x "$work/inside"
inside() { "$work/inside" "$@"; }
daemons() {
    local pid
    for pid in $(pgrep '^cairn-'); do [ "$(readlink "/proc/$pid/root")" = "$tree" ] && echo "$pid"; done
}
no_daemons() { [ -z "$(daemons)" ]; }
end_daemons() { for pid in $(daemons); do kill "$@" "$pid"; done; }
leave() {
    inside umount -l /mnt/all /mnt/directory 2> /dev/null
    end_daemons -9
    kill $keeper
    leave_tree
    return 0
}
trap 'leave; finish' EXIT

two_versions() {
    build_packages && mkdir "$work/older" || return
    for deb in "$packages"/cairn-{server,client,tools}_*.deb; do
        rm -rf "$work/unpacked"
        dpkg-deb -R "$deb" "$work/unpacked" && sed -i 's/^Version: .*/Version: 0.0.1/' "$work/unpacked/DEBIAN/control" &&
            dpkg-deb -b "$work/unpacked" "$work/older" || return
    done
}
check "the packages are built" two_versions
bare_tree() { make_tree && mknod "$tree/dev/fuse" c 10 229; }
check "a bare Debian 12" bare_tree
all_files() { (cd "$tree" && find . -xdev \( -path ./var/cache -o -path ./var/lib/apt -o -path ./var/lib/dpkg -o -path ./var/log -o -path ./tmp \) -prune -o -print | sort); }

# What they depend on may stay, so it is there before.
depend() {
    install "$work/older" && inside apt-get purge -y -q cairn-server cairn-client cairn-tools
}
check "what they need can be installed" depend
all_files > "$work/before"
check "install" install "$work/older"
has_all_documents() { for document in "$top"/docs/*/*.md; do ls "$tree/usr/share/doc/cairn/${document#"$top"/}"* || return; done; }
check "all of docs/ is installed" has_all_documents

refuse "without a configuration a daemon says what to do" 2 "metaserver.conf.sample" "$work/inside" cairn-metaserver --config /etc/cairn/metaserver.conf
configure() { # NAME: the sample with its commented lines filled in
    sed "s/^;peers = .*/peers = 1=127.0.0.1:7001/; s/^;metaservers = .*/metaservers = 127.0.0.1:7001/; s/^;replicas = .*/replicas = 1/; s/^;initial_targets = .*/initial_targets = 1/" \
        "$tree/etc/cairn/$1.conf.sample" > "$tree/etc/cairn/$1.conf"
    inside "cairn-$1" --config "/etc/cairn/$1.conf" --check-config
}
inside install -d -o cairn -g cairn /var/lib/cairn # systemd does this
(test_key "$tree/etc/cairn") && inside chown cairn: /etc/cairn/key
check "the sample of a metaserver, filled in" configure metaserver
check "the sample of a chunkserver, filled in" configure chunkserver
as_service() { # what its unit starts, as its user
    inside setpriv --reuid cairn --regid cairn --clear-groups "cairn-$1" --config "/etc/cairn/$1.conf" >> "$work/$1.log" 2>&1 &
}
start_servers() {
    as_service metaserver
    as_service chunkserver
    wait_for 30 inside cairn status --cluster 127.0.0.1:7001 && wait_for 30 inside sh -c 'cairn health --cluster 127.0.0.1:7001 | grep -q HEALTH_OK'
}
check "the servers run as their user" start_servers
mkdir "$tree/mnt/all" "$tree/mnt/directory"
check "mount by fstab" inside sh -c '
    echo "127.0.0.1:7001 /mnt/all cairn _netdev,noatime,nofail,retry=100 0 0" >> /etc/fstab
    echo "127.0.0.1:7001:/proj /mnt/directory cairn _netdev,noatime 0 0" >> /etc/fstab
    mount /mnt/all && mkdir -p /mnt/all/proj/below && echo hello > /mnt/all/proj/below/file && mount /mnt/directory'
check "a subdirectory is the source" grep -q hello "$tree/mnt/directory/below/file"
refuse "one that is not there" 1 "no directory of the cluster" "$work/inside" mount -t cairn 127.0.0.1:7001:/nothing /mnt/directory

check "upgrade while everything runs" install "$packages"
check "the new version is there" inside sh -c "dpkg-query -W -f '\${Version}' cairn-server | grep -qv 0.0.1"
check "what ran before still serves" sh -c "echo more >> '$tree/mnt/all/proj/below/file' && sync '$tree/mnt/all/proj/below/file'"
check "unmount with the old program" inside umount /mnt/directory /mnt/all
end_daemons -TERM
check "all end" wait_for 60 no_daemons
inside mount /mnt/all > "$work/mount.out" 2>&1 & # as at a boot, before the servers are up
mounting=$!
check "its data is served by the new version" start_servers
check "a mount has waited for it" wait $mounting
check "and shows what was written" grep -q more "$tree/mnt/all/proj/below/file"
check "cairn umount" inside cairn umount /mnt/all

end_daemons -TERM
check "and all end" wait_for 60 no_daemons
check "remove" inside apt-get remove -y -q cairn-server cairn-client cairn-tools
sed -i '/ cairn /d' "$tree/etc/fstab"
only_data() { # besides the user that owns it, and what Debian remembers of the services until a purge
    all_files | comm -13 "$work/before" - | grep -vE '^\./(var/lib/cairn|etc/cairn|packages|mnt)(/|$)|^\./var/lib/systemd/deb-systemd-helper|^\./etc/systemd/system/timers\.target\.wants|^\./etc/(passwd|group|shadow|gshadow|subuid|subgid)-?$' > "$work/left"
    cat "$work/left"
    [ ! -s "$work/left" ] && [ -e "$tree/etc/cairn/metaserver.conf" ] && [ -d "$tree/var/lib/cairn/metaserver" ]
}
check "nothing is left but data and configuration" only_data
