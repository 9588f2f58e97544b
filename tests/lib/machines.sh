# Machines with Debian and its systemd, each an overlay of $tree with a network of its own. Sourced after `begin` by a script that
# has set `hosts`, and in the array `number` the last byte of each one's address.
. "$lib/hosts.sh"
. "$lib/debian.sh"
declare -A machine first
groups=$(findmnt -t cgroup2 -n -o TARGET | head -1)
if [ -z "$groups" ] || ! mkdir "$groups/$(net try)" 2> /dev/null; then
    echo "ok $test_name # skipped: systemd needs cgroup2, and the right to make groups there"
    exit 0
fi
rmdir "$groups/$(net try)"

address() { echo "10.0.0.${number[$1]}"; }
# on HOST COMMAND...: there, as root who has logged in
on() { local host=$1; shift; nsenter --target "${first[$host]}" --all env -i HOME=/root LANG=C.UTF-8 PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$@"; }
has_ended() { ! kill -0 "${machine[$1]}" 2> /dev/null && find "$groups/$(net "$1")" -depth -type d -exec rmdir {} +; }
# Each process of it, also those that would outlive the first one.
pull_plug() { [ ! -d "$groups/$(net "$1")" ] || { echo 1 > "$groups/$(net "$1")/cgroup.kill"; wait_for 60 has_ended "$1"; }; }
machines_finish() {
    local code=$? host
    touch "$work/stop"
    for host in "${!machine[@]}"; do
        pull_plug "$host" 2> /dev/null
        cp -r "$work/$host/upper/var/log/journal" "$tree/var/log/$host" 2> /dev/null
        chroot "$tree" journalctl --quiet --no-pager -D "/var/log/$host" > "$work/$host.log" 2> /dev/null
    done
    hosts_disconnect
    leave_tree
    if grep -anE "$broken" "$work"/*.log > "$work/found" 2> /dev/null; then
        head -20 "$work/found" | sed 's/^/# /'
        not_ok "no daemon met a broken invariant"
    fi
    rm -rf "$tree" "$work"/*/upper
    [ $failed_steps -eq 0 ] && [ $code -eq 0 ] && { rm -rf "$work"; exit 0; }
    for host in $hosts; do echo "# --- $host"; grep -a cairn "$work/$host.log" | tail -n 8 | cut -c 1-250 | sed 's/^/# /'; done
    echo "# kept: $work"
    exit 1
}
trap machines_finish EXIT

# What a machine's kernel and boot loader do. /proc/sys belongs to the real machine.
cat > "$work/begin" << 'BEGIN'
mkdir -p "$1/root" && mount -t overlay -o "lowerdir=$2,upperdir=$1/upper,workdir=$1/work" overlay "$1/root" && cd "$1/root" &&
    mount -t proc proc proc && mount -o bind,ro proc/sys proc/sys && mount -t sysfs -o ro sys sys && mount -t cgroup2 cgroup sys/fs/cgroup &&
    mount -t tmpfs -o mode=755 run run && mount -t tmpfs -o mode=755 dev dev && mkdir dev/pts dev/shm &&
    mount -t devpts -o newinstance,ptmxmode=666 pts dev/pts && ln -s pts/ptmx dev/ptmx || exit
for disk in "$1"/disks/*; do # a test may make disks/d1: that is a file system of its own at /mnt/d1, at each boot
    [ -d "$disk" ] || continue
    mkdir -p "$disk"/{lower,upper,work} && mount -t overlay -o "lowerdir=$disk/lower,upperdir=$disk/upper,workdir=$disk/work" disk "mnt/${disk##*/}" || exit
done
for node in "null 1 3" "zero 1 5" "full 1 7" "random 1 8" "urandom 1 9" "tty 5 0" "fuse 10 229"; do
    read -r name major minor <<< "$node"
    mknod -m 666 "dev/$name" c "$major" "$minor"
done
mkdir -p old && pivot_root . old && umount -l old
exec env -i container=cairn-test PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd
BEGIN
is_up() { first[$1]=$(pgrep -P "${machine[$1]}") && on "$1" systemctl is-system-running --wait; }
switch_on() {
    local host=$1 group; group=$groups/$(net "$1")
    mkdir -p "$group" "$work/$host/upper/etc" "$work/$host/work"
    echo "$host" > "$work/$host/upper/etc/hostname"
    # shellcheck disable=SC2016
    bash -c 'echo $$ > "$0/cgroup.procs" && exec "$@"' "$group" nsenter --net="/run/netns/$(net "$host")" \
        unshare --cgroup --mount --uts --ipc --pid --fork --kill-child bash "$work/begin" "$work/$host" "$tree" > "$work/$host.console" 2>&1 < /dev/null &
    machine[$host]=$!
    disown
}
boot() { switch_on "$1"; wait_for 60 is_up "$1" || ! cat "$work/$1.console"; }
boot_all() { for host in $hosts; do boot "$host" || return; done; }

# machines_up DIRECTORY [PACKAGES...]: with the packages of this directory, and these of Debian 12. It ends the test if that fails.
machines_up() {
    check "a bare Debian 12" make_tree
    check "install" install "$@" systemd-sysv dbus
    machines_start
}
machines_start() { # from $tree as it is
    leave_tree
    mkdir -p "$tree/var/log/journal" "$tree/mnt/d1" "$tree/mnt/d2" "$tree/mnt/cairn"
    : > "$tree/etc/machine-id"
    ln -s /dev/null "$tree/etc/systemd/system/systemd-modules-load.service" # the kernel belongs to the real machine
    hosts_connect
    check "the machines are up" boot_all
    [ $failed_steps -eq 0 ] || exit 1
}

seen() { echo "/proc/${first[$1]}/root${2:-/mnt/cairn}"; } # HOST [PATH]: from outside; without a path, its mount
line_of() { sed -n "s/^  sudo cairn [a-z ]* '\([^']*\)'.*/\1/p" "$1"; }

gets_well() { wait_for 60 on "$1" cairn health || on "$1" cairn health; } # SERVER
# By docs/guide/deploy.md.
make_cluster() { # SERVERS...
    local host
    on "$1" cairn cluster init --replicas 2 --shards 256 > "$work/line" || return
    for host in "${@:2}"; do on "$host" cairn join "$(line_of "$work/line")" || return; done
    gets_well "$1"
}
add_client() { on "$1" cairn client add "${@:2}" > "$work/line" && on "$2" cairn join "$(line_of "$work/line")" /mnt/cairn; } # SERVER HOST [OPTIONS...]
on_each() { local host; for host in $hosts; do on "$host" "$@" || return; done; }
prints() { "${@:2}" > "$work/printed" 2>&1; cat "$work/printed"; grep -qE "$1" "$work/printed"; } # PATTERN COMMAND...
