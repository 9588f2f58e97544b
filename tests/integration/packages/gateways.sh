# Three servers, the gateways g1 and g2, and the desktop pc, which also mounts the whole cluster. Sourced after `begin`.
hosts="n1 n2 n3 g1 g2 pc"
declare -A number=([n1]=11 [n2]=12 [n3]=13 [g1]=21 [g2]=22 [pc]=31)
. "$lib/machines.sh"
floating=10.0.0.100 exported=/mnt/cairn/gateway # on pc
setup=(cairn-gateway setup "$floating/24" --smb --nfs 10.0.0.0/24)

install_gateway() { # PACKAGES...: further ones
    install "$packages" systemd-sysv dbus && cp "$packages"/cairn-gateway_*.deb "$tree/gateway.deb" &&
        add_packages /gateway.deb samba samba-vfs-modules nfs-ganesha nfs-ganesha-vfs smbclient "$@" &&
        chroot "$tree" systemctl --quiet disable smbd nmbd samba-ad-dc nfs-ganesha &&
        chroot "$tree" systemctl --quiet mask run-rpc_pipefs.mount var-lib-nfs-rpc_pipefs.mount && # the kernel may have no NFS
        chroot "$tree" useradd -u 1500 ann && cp "$here"/{desktop,nfs41}.py "$tree/usr/local/bin"
}
gateways_up() { # PACKAGES...
    check "the packages are built" build_packages
    check "a bare Debian 12" make_tree
    check "install" install_gateway "$@"
    machines_start
    check "three servers" make_cluster n1 n2 n3
    check "pc mounts the whole cluster" add_client n1 pc
    stop_if_failed
}
stop_if_failed() { [ $failed_steps -eq 0 ] || exit 1; }
add_user() { on "$1" sh -c 'chown ann /mnt/cairn/shared && printf "secret\nsecret\n" | smbpasswd -s -a ann'; } # HOST

has_address() { ip -n "$(net "$1")" -o address | grep -F " $floating/"; }
lacks_address() { ! has_address "$1"; }
is() { grep -x "$2" "$(seen "$1" /run/cairn-gateway/state)"; } # HOST STATE
are_ready() { # sets $serving and $standby
    if is g1 serving; then serving=g1 standby=g2; else serving=g2 standby=g1; fi
    is $serving serving && is $standby standby && has_address $serving && lacks_address $standby
}
# pids_of HOST UNIT [NAME]: as seen from outside
pids_of() { local pid; for pid in $(< "$groups/$(net "$1")/system.slice/$2/cgroup.procs"); do grep -qsx "${3:-.*}" "/proc/$pid/comm" && echo "$pid"; done; }
unplug() { ip -n "$(net switch)" link set "v-$1" nomaster; }
plug_in() { ip -n "$(net switch)" link set "v-$1" master bridge; }
# No reset reaches a client. The host's network outlives it, so its floating address is removed here.
crash() { unplug "$1" && pull_plug "$1" && { ip -n "$(net "$1")" address del "$floating/24" dev card 2> /dev/null; true; }; }
revive() { plug_in "$1" && boot "$1"; }
cluster_addresses="{ $(address n1), $(address n2), $(address n3) }"
drop_packets() { # HOST ADDRESSES
    ip netns exec "$(net "$1")" nft "add table ip cut; add chain ip cut in { type filter hook input priority 0; };
        add chain ip cut out { type filter hook output priority 0; }; add rule ip cut in ip saddr $2 drop; add rule ip cut out ip daddr $2 drop"
}
heal() { ip netns exec "$(net "$1")" nft delete table ip cut; }
