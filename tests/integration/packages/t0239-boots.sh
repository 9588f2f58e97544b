#!/bin/bash
# docs/guide/shutdown.md, on four machines with Debian 12 and its systemd: they boot in any order, and an address or a disk comes late.
# It prints the time from the last event of each order to the first read. LATE= seconds.
# These machines have no autofs; t0232 has the automount.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0239-boots
hosts="n1 n2 n3 web1"
servers="n1 n2 n3"
declare -A number=([n1]=11 [n2]=12 [n3]=13 [web1]=21)
. "$lib/machines.sh"
late=${LATE:-30}

check "the packages are built" build_packages
for host in $servers; do mkdir -p "$work/$host"/disks/d2; done
machines_up "$packages"

# The disk of a server is a bind mount. While its source is a dangling link, systemd cannot mount it.
for host in $servers; do
    on "$host" sh -c 'mkdir /mnt/d2/real && ln -s real /mnt/d2/disk &&
        echo "/mnt/d2/disk /mnt/d1 none bind,nofail,x-systemd.before=cairn-chunkserver.service 0 0" >> /etc/fstab && mount /mnt/d1'
    sed -n '/^    \[Unit\]/,/^    WantedBy/s/^    //p' "$top/docs/guide/shutdown.md" > "$(seen "$host" /etc/systemd/system/cairn-ups.service)"
done
on n1 cairn cluster init --replicas 2 --disk /mnt/d1 > "$work/line"
for host in n2 n3; do check "$host joins" on $host cairn join "$(line_of "$work/line")" --disk /mnt/d1; done
is_whole() { on n1 cairn health; }
check "all is well" wait_for 60 is_whole
on n1 cairn client add web1 > "$work/line"
check "a client joins" on web1 cairn join "$(line_of "$work/line")" /mnt/cairn
check "and writes" on web1 sh -c 'for n in $(seq 40); do echo $n > /mnt/cairn/$n; done && sync /mnt/cairn'
[ $failed_steps -eq 0 ] || exit 1

reads() { [ "$(on web1 timeout 100 sh -c 'cat /mnt/cairn/* | wc -l')" = 40 ]; }
first_read() { # ORDER
    local begun=$SECONDS
    check "$1: the client reads all files" wait_for 120 reads
    echo "# $1: after $((SECONDS - begun)) s"
}
has_init() { first[$1]=$(pgrep -P "${machine[$1]}") && on "$1" systemctl is-active --quiet local-fs.target; }
power_on() { # HOST...
    for host in "$@"; do switch_on "$host"; done
    for host in "$@"; do wait_for 60 has_init "$host" > /dev/null; done
}
power_off() { for host in "$@"; do pull_plug "$host"; done; }
is_bare() { [ -z "$(ls -A "$work/web1/upper/mnt/cairn" 2> /dev/null)" ]; }

power_off $hosts
power_on $hosts
first_read "all at once"

power_off $hosts
power_on web1
for _ in 1 2 3; do check "without the cluster, a write fails" eval '! on web1 touch /mnt/cairn/early'; done
check "and nothing is in the bare mount point" is_bare
power_on $servers
first_read "the client first"
check "a mount by hand takes new options" on web1 sh -c 'cairn umount /mnt/cairn && mount -o ro /mnt/cairn && ! touch /mnt/cairn/1 && cairn umount /mnt/cairn'

power_off $hosts
for host in $servers; do ip -n "$(net "$host")" address flush dev card; done
power_on $hosts
sleep "$late"
for host in $servers; do ip -n "$(net "$host")" address add "$(address "$host")/24" dev card; done
first_read "the switch last"

for host in $servers; do on "$host" sh -c 'mv /mnt/d2/real /mnt/d2/away'; done
power_off $hosts
power_on $hosts
sleep "$late"
for host in $servers; do on "$host" mv /mnt/d2/away /mnt/d2/real; done
first_read "the disks last"
check "all is well again" wait_for 120 is_whole

is_down() { [ "$(on n3 systemctl is-active cairn-chunkserver)" = inactive ]; }
crash() { on n3 sh -c 'systemctl is-active --quiet cairn-chunkserver && systemctl kill --signal KILL --kill-who main cairn-chunkserver'; }
for _ in $(seq 10); do wait_for 20 crash > /dev/null; sleep 0.5; done
check "a chunkserver that keeps crashing stays down" wait_for 20 is_down
check "until it is started" eval 'on n3 systemctl start cairn-chunkserver && wait_for 60 is_whole'

# A UPS tells all machines at once. The client is the slowest, and one server does not return.
for host in $servers; do
    on "$host" sh -c 'systemctl enable --now --quiet cairn-ups && touch /run/cairn-ups && systemctl poweroff --no-block'
done
sleep 5
check "the servers wait for the client" on web1 sh -c 'for n in $(seq 40); do echo new $n > /mnt/cairn/$n; done && umount /mnt/cairn'
is_off() { ! kill -0 "${machine[$1]}"; }
for host in $servers; do check "$host then shuts down" wait_for 120 is_off "$host"; done
power_off $hosts
power_on n2 n3 web1
first_read "a shutdown, and one server stays off"
check "they have the last writes" on web1 grep "new 40" /mnt/cairn/40
