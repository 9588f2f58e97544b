# Puts the chunkserver c1 of a dev cluster on XFS on a model of a hard disk (hard_disk.c). Sourced after integration.sh.
model=$work/model
helpers=${CAIRN_RELEASE:-$build}/tests/lib

hard_disk_add() { # while the cluster is down
    mkdir -p "$model" "$D/c1/data" && truncate -s 16TB "$work/hard.img" && mkfs.xfs -q -K -s size=4096 -l size=128m "$work/hard.img" || return
    "$helpers/hard-disk" "$work/hard.img" "$model" &
    wait_for 10 test -e "$model/disk" && loop=$(losetup -f --show --direct-io=on --sector-size=4096 "$model/disk") || return
    echo 128 > "/sys/block/${loop#/dev/}/queue/read_ahead_kb" # as Debian 12 has it
    mount "$loop" "$D/c1/data"
}
hard_disk_remove() {
    [ -n "${loop:-}" ] || return 0
    hard_disk_timed 0
    "$cairn" dev kill --dir "$D" all > /dev/null 2>&1
    wait_for 60 umount "$D/c1/data"
    losetup -d "$loop"
    wait_for 20 umount "$model"
    rm -f "$work/hard.img"
    loop=
}
hard_disk_timed() { printf %s "$1" | dd of="$model/counts" conv=notrunc status=none; } # 1 or 0
hard_disk_count() { tr ' ' '\n' < "$model/counts" | grep -A1 -x "$1" | tail -n 1; }    # seeks, bytes, flushes or busy_s

# Both end with c1 stopped, and with nothing of its disk in memory.
c1_shuts_down() { stop_server c1 && wait_for 60 umount "$D/c1/data" && mount "$loop" "$D/c1/data"; }
c1_loses_power() {
    kill -STOP "$(c1_pid)"
    xfs_io -x -c shutdown "$D/c1/data"
    "$cairn" dev kill --dir "$D" c1 > /dev/null && wait_for 60 umount "$D/c1/data" && mount "$loop" "$D/c1/data"
}
stop_server() { # NAME: cleanly
    local pid
    pid=$(cat "$D/$1"/*pid) && kill -TERM "$pid" && wait_for 120 has_exited "$pid"
}
has_exited() { ! grep -qs '^State:[[:space:]]*[^Z[:space:]]' "/proc/$1/status"; }
c1_pid() { cat "$D"/c1/*pid 2> /dev/null; }
