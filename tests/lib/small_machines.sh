# Machines that cost nothing: each is a host name, an address on loopback, an /etc/cairn and a /var/lib/cairn. There is no systemd, and
# disks are in memory. The daemons run as the user cairn. Sourced in place of integration.sh; the test then calls `begin_machines NAME`.
[ $$ = 1 ] || [ "$(id -u)" != 0 ] || exec unshare --net --mount --pid --fork --kill-child --mount-proc bash "$0"
. "$(dirname "${BASH_SOURCE[0]}")/integration.sh"
exec < /dev/null

address() { echo "192.168.200.10${1#n}"; }
begin_machines() {
    begin "$1"
    chmod 755 "$work"
    mount -t tmpfs -o mode=755 run /run && mkdir /run/{etc,work,bin} && mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work etc /etc &&
        mount -t tmpfs -o mode=755 lib /var/lib && mount -t tmpfs -o mode=755 mnt /mnt && mkdir -p /etc/cairn /var/lib/cairn || exit
    getent passwd cairn > /dev/null || echo cairn:x:64044:64044::/var/lib/cairn:/bin/false >> /etc/passwd
    # The build may lie where that user cannot go.
    cp "$cairn" "$build"/{metaserver/cairn-metaserver,chunkserver/cairn-chunkserver,fuse/cairn-mount} /run/bin
    # on HOST COMMAND...: a program, so that `timeout` can run it
    cat > /run/bin/on << END
#!/bin/sh
exec unshare --mount --uts --propagation slave sh -c 'hostname \$0 && mount --bind "$work/\$0/etc" /etc/cairn && mount --bind "$work/\$0/lib" /var/lib/cairn && exec "\$@"' "\$@"
END
    chmod +x /run/bin/on
    PATH=/run/bin:$PATH
    mount --make-shared /mnt # a running daemon sees a new disk
    ip link set lo up
    trap 'code=$?; [ $$ != 1 ] || kill -9 -1; (exit $code); finish' EXIT # all processes of this namespace
}
new_disk() { mkdir -p "$1" && mount -t tmpfs -o mode=755,size=600m disk "$1"; }
line_of() { sed -n "s/^  sudo cairn join '\([^']*\)'.*/\1/p"; }
# servers_up HOST...: the first founds the cluster, with two replicas. Each has the disk /mnt/HOST.
servers_up() {
    local host daemon
    for host; do
        mkdir -p "$work/$host"/{etc,lib} && chown cairn "$work/$host/lib" && ip address add "$(address "$host")/32" dev lo && new_disk "/mnt/$host" || return
        for daemon in metaserver chunkserver; do mkdir -p "$D/$host-$daemon" && ln -s "$work/$host/lib/$daemon.log" "$D/$host-$daemon/log"; done
        if [ "$host" = "$1" ]; then
            line=$(on "$host" cairn cluster init --replicas 2 --shards 64 --address "$(address "$host")" --disk "/mnt/$host" | line_of)
        else
            on "$host" cairn join "$line" --address "$(address "$host")" --disk "/mnt/$host" || return
        fi
    done
    wait_for 60 on "$1" cairn health
}
power_off() { cat "$work/$1"/lib/*.pid | xargs kill -9 2> /dev/null; }
says() { on n1 cairn "${@:2}" | grep -E "$1"; } # PATTERN WORDS...
has_chunks() { on n1 cairn disk ls -o json | python3 -c "import json, sys; sys.exit(not any(t['id'] == '$1' and t['chunks'] for t in json.load(sys.stdin)))"; }
