#!/bin/bash
# P1: all chunkservers lose power, or their disks fail to flush, after a write was acknowledged and before
# anything was synced, while the mount lives on. The mount sends the write again, so a sync that comes
# later succeeds, and the write is there.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0026-late-sync
export ASAN_OPTIONS=${ASAN_OPTIONS:+$ASAN_OPTIONS:}detect_leaks=0 # leaks cannot be looked for under strace
disk=$work/disk.img directory=$work/disk
trap 'finish_code=$?; "$cairn" dev kill --dir "$D" all > /dev/null 2>&1; umount -l "$directory" 2> /dev/null; (exit $finish_code); finish' EXIT
truncate -s 2G "$disk"; mkdir -p "$directory"
mkfs.ext4 -q -m 0 "$disk" && mount -o loop "$disk" "$directory" || { echo "ok $test_name # skipped: no loop devices"; exit 0; }
cluster_up --chunk 2
cluster_down
for server in c1 c2; do mv "$D/$server/data" "$directory/$server" && ln -s "$directory/$server" "$D/$server/data"; done
cluster_up

cat > "$work/writer.py" <<'P'
import os, sys, time
mount, work = sys.argv[1:]
def step(name): open(f'{work}/{name}', 'w').close()
def wait(name):
    while not os.path.exists(f'{work}/{name}'): time.sleep(0.05)
fd = os.open(f'{mount}/file', os.O_CREAT | os.O_RDWR)
os.pwrite(fd, b'old' * 20000, 0); os.fsync(fd)
os.pwrite(fd, b'new' * 20000, 0)
step('written'); wait('back')
os.fsync(fd); print('synced', flush=True)
P
stored() { "$cairn" cat --cluster "$D" cairn:/file; }
have_new() { [ "$(grep -rl newnewnew "$directory"/c?/2-* | wc -l)" = 2 ]; }
# CUT comes between a write and its sync. Sets `content` to what the disks have before the mount learns of it.
late_sync() { # CUT
    rm -f "$work/written" "$work/back"
    python3 "$work/writer.py" "$M" "$work" > "$work/said" 2>&1 &
    writer=$!
    wait_for 20 test -e "$work/written"
    check "the write is in the page caches ($1)" wait_for 20 have_new
    kill -STOP "$(cat "$D/mount/pid")"
    "$1"
    "$cairn" dev start --dir "$D" c1 c2 > /dev/null
    check "the servers are back ($1)" wait_for 30 all_copies
    content=$(stored | head -c 3)
    kill -CONT "$(cat "$D/mount/pid")"
    touch "$work/back"
    check "the sync succeeds ($1)" wait_for 60 grep -x synced "$work/said"
    kill $writer 2> /dev/null
    echo "# $1: on the disks $content; the writer: $(tr '\n' ' ' < "$work/said")"
    check "and the write is there ($1)" cmp <(stored) <(printf 'new%.0s' {1..20000})
}

power_cut() {
    python3 -c "
import fcntl, os, struct
fd = os.open('$directory', os.O_RDONLY)
fcntl.ioctl(fd, 0x8004587d, struct.pack('I', 2))  # EXT4_IOC_SHUTDOWN, nothing is flushed"
    "$cairn" dev kill --dir "$D" c1 c2 > /dev/null
    check "the power is cut" wait_for 10 umount "$directory"
    mount -o loop "$disk" "$directory"
}
for attempt in 1 2 3 4 5; do # others on this machine may have flushed all disks in that moment
    late_sync power_cut
    [ "$content" = new ] || break
done
check "what was acknowledged last is gone, or this test shows nothing" test "$content" = old

# D53: systemd starts a service so.
"$cairn" dev kill --dir "$D" c1 > /dev/null
check "a killed server starts in a new mount namespace" unshare --mount "$cairn" dev start --dir "$D" c1
check "and finds its page cache" sh -c "grep store.open '$D/c1/log' | tail -n 1 | grep -q page_cache=kept"
check "it is back" wait_for 30 all_copies

# The pages stay here, since strace only claims that the flushes failed; a real disk may drop them.
failed_flushes() {
    local server pid tracers=()
    for server in c1 c2; do
        pid=$(pgrep -f "cairn-chunkserver .*$D/$server")
        strace -qq -f -p "$pid" -e trace=fdatasync,fsync,syncfs -e inject=fdatasync,fsync,syncfs:error=EIO \
            -o /dev/null & tracers+=($!)
    done
    check "both servers end" wait "${tracers[@]}"
}
if command -v strace > /dev/null; then late_sync failed_flushes; else skip "failed flushes" "needs strace"; fi
cluster_down
