#!/bin/bash
# cairn-gateway(8): SMB and NFS on a floating address. The host that holds a lock in Cairn serves it.
# docs/internals/gateways.md has the reasons, and the rules that the functions below `run` must keep.
set -uf -o pipefail
PATH=@bindir@:@sbindir@:$PATH:/usr/sbin:/sbin
export LC_ALL=C CAIRN_CLUSTER=/etc/cairn
readonly conf=/etc/cairn/gateway.conf samples=@pkgdatadir@ runtime=/run/cairn-gateway
readonly drop_in=/etc/systemd/system/cairn-gateway.service.d/mount.conf
readonly smb_units="smbd nmbd winbind smb nmb" nfs_units="nfs-ganesha" # of Debian and of Fedora
readonly silence_s=15 # without a reply from Cairn; longer than an election of its leader
readonly lifetime_s=20 # of the address, unless it is renewed; longer than silence_s
readonly report_s=20 # cairn health calls a gateway silent after three of these
readonly start_s=60 # for a daemon to open its port
readonly ends_max=3 ends_window_s=600 link_down_max_s=5

say() { echo "cairn-gateway: $*" >&2; }
fail() { say "$1"; [ $# = 1 ] || printf '  %s\n' "${@:2}" >&2; exit "${status:-1}"; } # WHAT-AND-WHY [WHAT-TO-DO...]
uptime_s() { cut -d. -f1 /proc/uptime; } # the wall clock can be set (R25)
misuse() { status=2 fail "$@"; }
usage() {
    cat << 'E'
usage: cairn-gateway setup ADDRESS/PREFIX [--smb] [--nfs NETWORK[,NETWORK...]]
       cairn-gateway status
       cairn-gateway remove

Serves Cairn over SMB and NFS on a floating IP address, with automatic failover.
Run the same setup command on two hosts. See cairn-gateway(8).

  --smb            share the directory "shared" of the Cairn mount with Samba
  --nfs NETWORK    export it with nfs-ganesha to the clients in this network

example: sudo cairn-gateway setup 10.0.0.100/24 --smb --nfs 10.0.0.0/24
E
}

# ---- checks, for `setup` and for the service ----

# The settings are `address` (with its prefix length), `mount`, `smb` (yes, or empty) and `nfs` (the networks, or empty).
derive_settings() {
    ip=${address%/*} home=$mount/.gateway arguments="$address${smb:+ --smb}${nfs:+ --nfs $nfs}"
    ports="${smb:+445 }${nfs:+2049}"
}
load_settings() {
    [ -e $conf ] || fail "this host is not a gateway, because $conf does not exist" "to make it one, see: cairn-gateway --help"
    address='' mount='' smb='' nfs=''
    # shellcheck source=/dev/null
    . $conf && [ -n "$address" ] && [ -n "$mount" ] && [ -n "$smb$nfs" ] || fail "$conf is damaged" "run cairn-gateway setup again"
    derive_settings
}

need_root() { [ "$(id -u)" = 0 ] || fail "this command needs root" "run it with sudo"; }
need() { command -v "$1" > /dev/null || fail "the program $1 is missing" "install it; on Debian: sudo apt install $2"; }
check_programs() {
    need cairn cairn-tools; need ip iproute2; need ss iproute2; need arping iputils-arping; need pgrep procps; need python3 python3
    [ -z "$nfs" ] || need ganesha.nfsd "nfs-ganesha nfs-ganesha-vfs"
    [ -z "$nfs" ] || [ -n "$(for place in /usr/{lib*,lib/*,local/lib*}; do compgen -G "$place/ganesha/libfsalvfs.so*"; done)" ] ||
        fail "the VFS module of nfs-ganesha is missing" "install it; on Debian: sudo apt install nfs-ganesha-vfs"
    [ -z "$smb" ] || need smbd "samba samba-vfs-modules"
    [ -z "$smb" ] || [ -e "$(smbd -b | sed -n 's/^ *MODULESDIR: //p')/vfs/fruit.so" ] ||
        fail "the VFS modules of Samba are missing" "install them; on Debian: sudo apt install samba-vfs-modules"
}

# Sets `device` to the interface on which this host has an address of its own in the network of the floating address.
find_device() {
    local own
    [ -z "$(ip -o -4 address show permanent to "$ip/32"; ip -o -4 address show primary to "$ip/32")" ] ||
        fail "$ip is already an address of this host" "choose an unused address, which only cairn-gateway assigns"
    read -r _ device _ own _ < <(ip -o -4 address show primary to "$address")
    [ -n "$device" ] ||
        fail "this host has no address in the network of $address" "choose an unused address in one of its networks; see: ip -4 address"
    [ "${own#*/}" = "${address#*/}" ] ||
        fail "the prefix length of $address differs from that of $own on $device" "use $ip/${own#*/}"
}
has_link() { [[ $(ip -o link show dev "$device") = *LOWER_UP* ]]; }
listens() { [ -n "$(ss -Hltn "sport = :$1")" ]; }

# dirsync means sync_metadata, and unlike that option it shows in the list of mounts.
is_synchronous() { [[ ,$(findmnt -n -t fuse.cairn -o OPTIONS -M "$mount"), = *,dirsync,* ]]; }
check_home() {
    local found
    found=$(stat -c '%u %a %F' "$home" 2>&1) || fail "cannot use $home: ${found##*: }" "check the mount, or run cairn-gateway setup again"
    [ "$found" = "0 700 directory" ] ||
        fail "$home must be a directory that belongs to root and has mode 700, because it holds password hashes" \
            "correct its owner and mode; this host's key must not have --squash-root or --as"
    check_no_links
}
# Root on any other host of the export can put a link there, and so lead this host's root to its local files.
check_no_links() {
    local found
    found=$(find "$home" -ignore_readdir_race ! -type f ! -type d -print -quit)
    [ ! -L "$mount/shared" ] || fail "$mount/shared is a link" "find out who has made it (see: cairn audit), and remove it"
    [ -z "$found" ] || fail "$home has a link or a special file: ${found@Q}" "find out who has made it (see: cairn audit), and remove it"
}
read_shared() { dd if="$home/$1" iflag=nofollow,nonblock status=none; } # NAME
write_shared() { # NAME, with the text on standard input
    local new=$home/$1.new.$HOSTNAME
    rm -f "$new" && (umask 077 && dd of="$new" conv=excl,fsync status=none) && mv -fT "$new" "$home/$1"
}

# ---- the service: the holder, which does all that can block on the mount ----

# A standby repeats this, so that health does not count on a host that could not take over.
check_ready() {
    local port shared said
    check_programs
    findmnt -t fuse.cairn -M "$mount" > /dev/null ||
        fail "Cairn is not mounted at $mount, so this host serves nothing" "see: systemctl status $mount"
    is_synchronous ||
        fail "$mount is mounted without dirsync, so a failover could lose saved files" "run again: sudo cairn-gateway setup $arguments"
    check_home
    shared=$(read_shared settings) || fail "cannot read $home/settings" "check the cluster with cairn health, or run setup again"
    [ "$shared" = "$arguments" ] || fail "another gateway has changed the settings" "run on this host: sudo cairn-gateway setup $shared"
    find_device
    has_link || fail "the link of $device is down" "check the cable and the switch"
    for port in $ports; do
        ! listens "$port" || fail "another program is listening on port $port" "stop that program; see: ss -ltnp 'sport = :$port'"
    done
    daemons="${smb:+smbd }${nfs:+ganesha.nfsd}"
    [ -n "$smb" ] || return 0
    said=$(testparm -s 2>&1 > /dev/null) || fail "/etc/samba/smb.conf is invalid" "correct it; see: testparm"
    [[ $said != *ROLE_DOMAIN_MEMBER* ]] || { need winbindd "winbind libnss-winbind"; daemons="winbindd $daemons"; }
}

# Each daemon inherits the lock's descriptor. It gets a process group of its own, because smbd signals its whole group when it ends.
start_daemon() {
    case $1 in
    smbd | winbindd) setsid "$1" --foreground --no-process-group >&2 & ;;
    ganesha.nfsd) mkdir -p /run/ganesha; setsid ganesha.nfsd -F -f /etc/ganesha/ganesha.conf >&2 & ;;
    esac
    pid[$1]=$!
}
restart_ended_daemons() {
    local daemon time recent
    for daemon in $daemons; do
        ! kill -0 "${pid[$daemon]}" 2> /dev/null || continue
        kill -KILL -- "-${pid[$daemon]}" 2> /dev/null
        recent=("$(uptime_s)")
        for time in ${ends[$daemon]:-}; do (($(uptime_s) - time > ends_window_s)) || recent+=("$time"); done
        ends[$daemon]=${recent[*]}
        ((${#recent[@]} < ends_max)) ||
            fail "$daemon has ended $ends_max times, so this host gives up $ip" "look for the cause above, and in /var/log/samba"
        say "$daemon has ended; starting it again"
        start_daemon "$daemon"
    done
}
# A restore can replace what a daemon has open. smbd would keep the old passdb.tdb, and so miss each new password and each removed user.
# Ganesha would keep exporting the old directory, or none.
end_if_replaced() { # DAEMON PATH [ADVICE]
    local now
    if ! now=$(stat -c %i "$2" 2>&1); then
        [[ $now != *"No such file"* || -z ${inode[$2]:-} ]] || inode[$2]=missing # the trash returns the same number
        return 0
    fi
    if [ "${inode[$2]:-$now}" != "$now" ]; then
        say "$2 was replaced, so $1 must start again${3:+; $3}"
        kill -KILL -- "-${pid[$1]}"
    fi
    inode[$2]=$now
}
are_daemons_listening() { local port; for port in $ports; do listens "$port" || return; done; }

# Reads lines "ADDRESS:PORT PEER:PORT". The peer answers a wrong ACK with the right one, to which this host's kernel replies with a
# reset. It repeats that until the former gateway has surely dropped the address.
send_tickle_acks() {
    python3 -I -c '
import socket, struct, sys, time
raw, packets = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW), []
for line in filter(str.strip, sys.stdin):
    (own, own_port), (peer, peer_port) = (end.split(":") for end in line.split())
    hosts = socket.inet_aton(own) + socket.inet_aton(peer)
    tcp = struct.pack("!HH8xBBH", int(own_port), int(peer_port), 5 << 4, 0x10, 1024)
    checksum = -int.from_bytes(hosts + struct.pack("!HH", socket.IPPROTO_TCP, 20) + tcp, "big") % 0xffff
    packets.append((struct.pack("!B7xBB2x", 0x45, 64, socket.IPPROTO_TCP) + hosts + tcp + struct.pack("!H2x", checksum), peer))
for pause in 0.2, 1, 1, 3, 5, 10:
    time.sleep(pause)
    for packet, peer in packets:
        try:
            raw.sendto(packet, (peer, 0))
        except OSError as error:
            print(f"cairn-gateway: cannot reset the old connection of {peer}: {error.strerror}", file=sys.stderr)'
}
# Resets the connections of the former gateway, and keeps a list of this gateway's for the next one.
track_connections() {
    local noted now
    noted=$(read_shared connections)
    [ -z "$noted" ] || send_tickle_acks <<< "$noted" &
    while sleep 1; do
        now=$(ss -Htn state established "( sport = :445 or sport = :2049 ) and src $ip" | awk '{ print $3, $4 }' |
            sed 's/\[::ffff://g; s/\]//g' | sort)
        [ "$now" = "$noted" ] || { write_shared connections <<< "$now" && noted=$now; }
    done
}

# Prints its state at least every 10 s. It never exits, because the mount finds the holders of a lock through their parent.
hold() {
    local daemon wait_s=0 began_at linked_at round=0
    local -A pid ends inode
    trap 'echo failed; exec sleep infinity' EXIT
    check_ready
    exec 9< "$home/lock" || fail "cannot open $home/lock" "run cairn-gateway setup again"
    until flock -w $wait_s -E 75 9; do
        [ $? = 75 ] || fail "cannot wait for $home/lock" "check the cluster with: cairn health"
        echo standby
        wait_s=10
        check_ready
    done
    echo starting
    check_home
    inode[$mount/shared]=$(stat -c %i "$mount/shared" 2> /dev/null || echo missing)
    for daemon in $daemons; do start_daemon "$daemon"; done
    began_at=$(uptime_s) linked_at=$(uptime_s)
    while flock -n 9; do # fails once the lock is lost
        [ /dev/fd/9 -ef "$home/lock" ] || fail "$home/lock was removed or replaced, so another host could serve, too" "if it is missing, run setup again"
        [ ! -L "$mount/shared" ] && [ ! -L "$home" ] && [ ! -L "$home/passdb.tdb" ] && [ ! -L "$home/secrets.tdb" ] && [ ! -L "$home/nfs" ] || check_home
        [ -z "$smb" ] || end_if_replaced smbd "$home/passdb.tdb" "check the users with: pdbedit -L"
        [ -z "$nfs" ] || end_if_replaced ganesha.nfsd "$mount/shared"
        restart_ended_daemons
        if ((round == 0)) && ! are_daemons_listening; then
            (($(uptime_s) - began_at < start_s)) || fail "the daemons have not opened their ports within $start_s s" "see the lines above"
            echo starting
            sleep 0.2
            continue
        fi
        if has_link; then linked_at=$(uptime_s); fi
        (($(uptime_s) - linked_at < link_down_max_s)) || fail "the link of $device is down, so this host gives up $ip" "check the cable"
        ip address replace "$address" dev "$device" valid_lft $lifetime_s preferred_lft $lifetime_s ||
            fail "cannot add $address to $device" "see the line above"
        # A former gateway that wakes up can draw clients back to itself, at any time.
        if ((round < 3 || round % 5 == 0)); then arping -q -U -c 1 -I "$device" "$ip" >&2 & fi
        if ((round++ == 0)); then track_connections >&2 & fi
        echo serving
        sleep 1
    done
    fail "this host has lost its lock in Cairn, so it gives up $ip" "if the cause is not known, see: journalctl -t cairn-mount"
}

# ---- the service: the supervisor, which never touches the mount ----

drop_address() {
    local device found rest
    ip -o -4 address show dynamic to "$ip/32" | while read -r _ device _ found rest; do
        [[ $rest != *secondary* ]] || ip address del "$found" dev "$device"
    done
}
# The holder ends last, so the daemons are fenced for as long as they live.
end_service() {
    local child
    trap '' TERM INT
    kill -STOP "$holder"
    for child in $(pgrep -P "$holder"); do kill -KILL -- "-$child" "$child" 2> /dev/null; done
    drop_address
    kill -KILL "$holder"
    timeout 3 cairn gateway report "$ip" "$1"
}

# One attempt. systemd then kills what is left, and starts the next one.
run() {
    local state last='' reported_at=0 reporter=''
    [ "${RUNTIME_DIRECTORY:-}" = $runtime ] || misuse "run is only for the service" "use: sudo systemctl start cairn-gateway"
    load_settings
    drop_address # of an attempt that was killed
    exec 3< <(hold)
    holder=$!
    trap 'end_service stopped; exit 0' TERM INT
    while read -r -t $silence_s -u 3 state && [ "$state" != failed ]; do
        if [ "$state" != "$last" ]; then
            echo "$state" > $runtime/state
            say "$(describe "$state")"
        fi
        if [ "$state" != starting ] && { [ "$state" != "$last" ] || (($(uptime_s) - reported_at >= report_s)); }; then
            [ -z "$reporter" ] || ! grep -qx "$reporter" <<< "$(jobs -pr)" || kill "$reporter"
            timeout $silence_s cairn gateway report "$ip" "$state" &
            reporter=$! reported_at=$(uptime_s)
        fi
        last=$state
    done
    rm -f $runtime/state
    [ "$state" = failed ] || say "$mount has not responded for $silence_s s, so this host serves nothing; check the cluster and the network"
    end_service failed
    exit 1
}

# ---- setup ----

is_ipv4() { local byte='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])'; [[ $1 =~ ^($byte\.){3}$byte(/(3[0-2]|[12]?[0-9]))?$ ]]; }
is_host_address() {
    local a b c d length broadcast host
    IFS=./ read -r a b c d length <<< "$1"
    broadcast=$(((1 << (32 - length)) - 1))
    host=$(((a << 24 | b << 16 | c << 8 | d) & broadcast))
    ((a > 0 && a != 127 && a < 224 && host > 0 && host < broadcast))
}
parse_setup() {
    local network
    address='' smb='' nfs=''
    while [ $# -gt 0 ]; do
        case $1 in
        --smb) smb=yes ;;
        --nfs | --nfs=*)
            if [ "$1" = --nfs ]; then shift; network=${1:-}; else network=${1#*=}; fi
            [[ $network =~ ^[^,[:space:]-][^,[:space:]]*(,[^,[:space:]]+)*$ ]] ||
                misuse "--nfs needs the networks of the clients, separated by commas" "example: --nfs 10.0.0.0/24,10.0.7.5"
            nfs+=${nfs:+,}$network ;;
        -*) misuse "unknown option '$1'" "see: cairn-gateway --help" ;;
        *) [ -z "$address" ] || misuse "unexpected argument '$1'; a gateway has one floating address" "see: cairn-gateway --help"
            address=$1 ;;
        esac
        shift
    done
    [ -n "$address" ] || misuse "the floating address is missing" "example: cairn-gateway setup 10.0.0.100/24 --smb"
    is_ipv4 "$address" && [[ $address = */* ]] || misuse "'$address' is not an IPv4 address with a prefix length" "example: 10.0.0.100/24"
    is_host_address "$address" || misuse "$address cannot be a floating address" "choose an unused host address in the network of the gateways"
    [ -n "$smb$nfs" ] || misuse "there is nothing to serve" "add --smb, --nfs NETWORK, or both"
    for network in ${nfs//,/ }; do is_ipv4 "$network" || misuse "'$network' is not an IPv4 network or address" "example: --nfs 10.0.0.0/24"; done
}

find_mount() {
    mount=$(findmnt -rn -t fuse.cairn -o TARGET)
    [ -n "$mount" ] || fail "Cairn is not mounted on this host" "on a server, run: sudo cairn client add $HOSTNAME --only /gateway" \
        "then run the join line that it prints on this host; if this host has already joined, run: sudo mount -a"
    [[ $mount != *$'\n'* ]] || fail "this host has several Cairn mounts (${mount//$'\n'/, }), but a gateway needs exactly one" "unmount the others"
    [[ $mount =~ ^[[:alnum:]/._-]+$ ]] || fail "the mount point $mount has special characters" "mount Cairn at a path such as /mnt/cairn"
    findmnt --fstab -t cairn,fuse.cairn -M "$mount" > /dev/null ||
        fail "$mount is not in /etc/fstab, so it would be missing after a reboot" "run: sudo cairn mount /etc/cairn $mount --at-boot"
}

# Only `setup` creates these files. A service that did so could put its lock on a local disk.
prepare_home() {
    local said file
    said=$(umask 077 && mkdir -p "$home/nfs" 2>&1) ||
        fail "cannot create $home: ${said##*: }" "the mount must be writable, and this host's key must not have --read-only, --squash-root or --as"
    check_home
    for file in lock settings connections; do
        (umask 077 && dd if=/dev/null of="$home/$file" oflag=nofollow conv=notrunc status=none) || fail "cannot create $home/$file" "see: cairn health"
    done
    if flock -n 9 9< "$home/lock"; then
        arping -q -D -c 2 -I "$device" "$ip" || fail "another machine is already using $ip" "choose an unused address"
        write_shared settings <<< "$arguments" && mkdir -p "$mount/shared" && cairn flush "$mount" || fail "cannot write to $mount" "see: cairn health"
    elif said=$(read_shared settings); [ "$said" != "$arguments" ]; then
        fail "a gateway is already serving this directory with other settings" "to add a standby, run: sudo cairn-gateway setup $said" \
            "to change the settings, first run on each gateway: sudo systemctl stop cairn-gateway"
    fi
}

# Only the service may start the daemons.
mask_units() {
    local unit
    for unit in ${smb:+$smb_units} ${nfs:+$nfs_units}; do
        systemctl --quiet disable --now "$unit.service" 2> /dev/null # most do not exist
        systemctl --quiet mask "$unit.service" 2> /dev/null || fail "cannot mask $unit.service" "see: systemctl mask $unit.service"
    done
}

remount_synchronously() {
    if [[ ,$(findmnt --fstab -n -o OPTIONS -M "$mount"), != *,dirsync,* ]]; then
        sed -i --follow-symlinks -E "s|^(\s*[^#[:space:]]\S*\s+${mount//./\\.}/?\s+\S*cairn\s+\S+)|\1,dirsync|" /etc/fstab ||
            fail "cannot change /etc/fstab" "add the option dirsync to the line of $mount"
        echo "Added the option dirsync to $mount in /etc/fstab."
    fi
    systemctl daemon-reload
    is_synchronous || { systemctl restart "$mount_unit" && is_synchronous; } ||
        fail "cannot mount $mount again with the option dirsync; usually a program is still using the mount" \
            "stop the programs that 'fuser -vm $mount' lists, leave the directory in all shells, and run this command again" \
            "until then, this host's Samba or Ganesha stays stopped"
}

# install_config FILE PURPOSE, with the text on standard input. A file that was written for the same purpose may have been edited.
install_config() {
    local first="# Written by cairn-gateway setup for $2. If you edit this file, keep this line, and copy the file to all gateways."
    [ "$(head -n 1 "$1" 2> /dev/null)" != "$first" ] || return 0
    mkdir -p "${1%/*}" && { echo "$first" && cat; } > "$1.new" && mv -v --backup=numbered "$1.new" "$1" | sed "s|.* -> |Wrote |" && cairn flush "$1" ||
        fail "cannot write $1" "check the free space of this host"
}
secrets_file() { echo "$(testparm -s --parameter-name='private dir' 2> /dev/null)/secrets.tdb"; }
configure_samba() {
    local secrets passwords
    install_config /etc/samba/smb.conf "$mount" < <(sed "s|/mnt/cairn|$mount|; /^\[global\]/r /dev/stdin" $samples/smb.conf << E
# All gateways are one server, with one name and one set of passwords.
netbios name = gateway
passdb backend = tdbsam:$home/passdb.tdb
use mmap = no
# Clients must not learn this host's own name or address.
server multi channel support = no
disable netbios = yes
smb ports = 445
E
    )
    secrets=$(secrets_file)
    passwords=${secrets%/*}/passdb.tdb # the first gateway brings its users along
    [ -e "$home/passdb.tdb" ] || [ ! -e "$passwords" ] || install -m 600 "$passwords" "$home" || fail "cannot copy $passwords to $home" "see: cairn health"
    # This file has the server's SID, and its password in a domain. Samba has no setting for its path.
    [ "$(readlink "$secrets")" = "$home/secrets.tdb" ] || ln -sb -S .local "$home/secrets.tdb" "$secrets" ||
        fail "cannot link $secrets to $home" "correct /etc/samba/smb.conf (see: testparm), and run this command again"
}
configure_ganesha() {
    install_config /etc/ganesha/ganesha.conf "$mount, $ip and $nfs" < <(
        sed "s|/mnt/cairn|$mount|; s|192.0.2.0/24|$nfs|; /^NFSV4 {/r /dev/stdin" $samples/ganesha.conf << E
    # All gateways are one server, so clients reclaim their open files and locks after a failover.
    RecoveryRoot = $home/nfs;
    Server_Scope = "cairn-gateway-$ip";
    Server_Owner = "cairn-gateway-$ip";
    Lease_Lifetime = 20;
    Grace_Period = 30;
E
    )
}

setup() {
    local end
    parse_setup "$@"
    need_root
    [ -d /run/systemd/system ] || fail "systemd is not running on this host" "cairn-gateway needs systemd; use another host"
    check_programs
    find_mount
    derive_settings
    find_device
    prepare_home
    mask_units
    mount_unit=$(systemd-escape --path --suffix=mount "$mount")
    # Before the mount starts again, because this file makes it soft.
    printf '# Written by cairn-gateway setup.\naddress=%s\nmount=%s\nsmb=%s\nnfs=%s\n' "$address" "$mount" "$smb" "$nfs" > $conf ||
        fail "cannot write $conf" "check the free space of this host"
    remount_synchronously
    [ -z "$smb" ] || configure_samba
    [ -z "$nfs" ] || configure_ganesha
    # Wants, unlike Requires, tries the mount again at each restart: the cluster may boot later than this host.
    mkdir -p "${drop_in%/*}" && printf '[Unit]\nWants=%s\nAfter=%s\n' "$mount_unit" "$mount_unit" > $drop_in &&
        cairn flush $drop_in $conf && systemctl daemon-reload && systemctl --quiet enable --now cairn-gateway ||
        fail "cannot start cairn-gateway.service" "see: systemctl status cairn-gateway"
    end=$(($(uptime_s) + start_s))
    until grep -qsE 'serving|standby' $runtime/state || (($(uptime_s) > end)); do sleep 0.2; done
    show_status
    ! grep -qs serving $runtime/state || echo "For failover, run the same command on a second host."
}

# ---- status, remove ----

describe() {
    case $1 in
    serving) echo "serving: this host has $ip, for${smb:+ SMB}${smb:+${nfs:+ and}}${nfs:+ NFS}" ;;
    standby) echo "standby: another host has $ip, and this host is ready to take over" ;;
    starting) echo "starting: this host is taking over $ip" ;;
    esac
}
show_status() {
    local state
    state=$(cat $runtime/state 2> /dev/null) ||
        fail "this host is neither serving nor a standby, because its service is stopped or has failed" "see: journalctl -e -u cairn-gateway"
    describe "$state"
}

remove() {
    local unit secrets
    need_root
    load_settings
    systemctl --quiet disable --now cairn-gateway || fail "cannot stop cairn-gateway.service" "see: systemctl status cairn-gateway"
    for unit in $smb_units $nfs_units; do systemctl --quiet unmask "$unit.service" 2> /dev/null; done
    secrets=$(secrets_file)
    if [ "$(readlink "$secrets")" = "$home/secrets.tdb" ]; then
        rm "$secrets"
        [ ! -e "$secrets.local" ] || mv "$secrets.local" "$secrets"
    fi
    rm -f $conf $drop_in
    systemctl daemon-reload
    echo "This host is no longer a gateway. The shared files, the passwords in $home, smb.conf and ganesha.conf were kept."
    timeout $silence_s cairn gateway report "$ip" removed ||
        fail "cairn health may still expect this gateway" "on a server, see: cairn gateway ls; then run: cairn gateway forget NAME"
}

cd /
[[ " $* " != *" "@(--help|-h)" "* && ${1:-} != help ]] || { usage; exit 0; }
case ${1:-}/$# in
setup/*) setup "${@:2}" ;;
status/1) load_settings; show_status ;;
remove/1) remove ;;
run/1) run ;;
/0) usage >&2; exit 2 ;;
status/* | remove/* | run/*) misuse "unexpected argument '$2'" "see: cairn-gateway --help" ;;
*) misuse "unknown command '$1'" "see: cairn-gateway --help" ;;
esac
