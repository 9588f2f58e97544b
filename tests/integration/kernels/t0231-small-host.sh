#!/bin/bash
# A host with 512 MiB. As a client, half of its memory is in use, and the chunkservers stall under 24 writers: these must wait, and the
# OOM killer must end nothing. Then it runs servers and a mount together. A mount in a cgroup goes by that group's limit.
. "$(dirname "$0")/../../lib/integration.sh"
. "$lib/in_vm.sh"

upload() { # DIRECTORY COUNT: 14 MiB each
    local uploads=() one
    for one in $(seq "$2"); do dd if=/dev/zero of="$1/upload$one" bs=256k count=56 conv=fsync status=none & uploads+=($!); done
    for one in "${uploads[@]}"; do wait "$one" || return; done
}
has_killed_nothing() { ! dmesg | grep 'Killed process'; }
used_memory() { awk '/^AnonPages/ { print int($2 / 8192) }' /proc/meminfo; } # in units of 8 MiB
uploads_during_stall() { # DIRECTORY COUNT
    local before
    tell stall && hear stalled
    upload "$@" &
    until before=$(used_memory); sleep 2; [ "$(used_memory)" = "$before" ]; do :; done
    tell continue
    wait $!
}

is_small() {
    local services=() group=/sys/fs/cgroup/small
    vm_install_client
    check "the mount" mount -t cairn /etc/cairn /mnt/cairn -o hard
    check "the OOM killer spares its processes" test "$(for pid in $(pgrep '^cairn-'); do cat "/proc/$pid/oom_score_adj"; done | xargs)" = "-900 -900 -900"
    for _ in 1 2 3 4 5 6; do dd if=/dev/zero bs=40M count=1 status=none | sleep 900 & services+=($!); done
    check "services use 240 MiB" wait_for 60 eval '(($(used_memory) >= 29))'
    check "24 uploads outlast a stall" uploads_during_stall /mnt/cairn 24
    check "and no process was killed" has_killed_nothing
    kill "${services[@]}" && umount /mnt/cairn

    echo +memory > /sys/fs/cgroup/cgroup.subtree_control && mkdir -p $group/mount && echo 64M > $group/memory.max
    check "a mount below a cgroup with 64 MiB" sh -c "echo 0 > $group/mount/cgroup.procs && mount -t cairn /etc/cairn /mnt/cairn -o hard"
    check "8 uploads outlast a stall" uploads_during_stall /mnt/cairn 8
    check "and no process was killed" has_killed_nothing
    umount /mnt/cairn

    ip route del 127.0.0.1 && ip address add 127.0.0.1/8 dev lo
    check "servers and a mount start on this host" cairn dev up --dir /var/tmp/own --mount /var/tmp/mnt --meta 1 --chunk 2
    check "they take 12 uploads at once" upload /var/tmp/mnt 12
    echo 3 > /proc/sys/vm/drop_caches
    check "and return them" eval 'cat /var/tmp/mnt/upload* | cmp -n $((12 * 14 << 20)) - /dev/zero'
    check "and no process was killed" has_killed_nothing
}

vm_begin t0231-small-host
cluster_up --meta 1 --chunk 2
VM_MEMORY=512 vm_start is_small
for _ in 1 2; do
    hear stall && kill -STOP $(cat "$D"/c?/pid) && tell stalled && hear continue
    kill -CONT $(cat "$D"/c?/pid)
done
vm_wait
