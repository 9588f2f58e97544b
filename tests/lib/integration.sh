# Real daemons on loopback with a real mount. Sourced by the tests in tests/integration.
#
# A test calls `begin NAME`, then cluster_up and steps; each step prints "ok NAME: step" or "not ok".
# Everything lives under $work on a real disk (never tmpfs) and is removed when the test passed.
set -u
here=$(cd "$(dirname "$0")" && pwd) # the test's subject
lib=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
top=${lib%/tests/lib}
export PYTHONPATH=$lib PYTHONDONTWRITEBYTECODE=1
. "$lib/key.sh"
build=${CAIRN_BUILD:-${CAIRN_ASAN:-$top/build/release}}
cairn=$build/tools/cairn
[ -z "${CAIRN_DEFAULT_SEED:-}" ] || export SEED=${SEED:-$CAIRN_DEFAULT_SEED}
failed_steps=0
export slowness=${CAIRN_SLOWNESS:-1} # the factor of all deadlines: of wait_for, of timeout, and of deadline.py
[ "$slowness" = 1 ] || PATH=$lib/slow:$PATH
# What no log may say. A test that puts metadata back takes other_history out of it.
broken='check failed|meta\.diverged|other_history|ERROR: (Address|Undefined|Leak)|runtime error|mount\.crashed.* signal=[0-8]'

begin() {
    test_name=$1${CAIRN_KERNEL:+ on ${CAIRN_KERNEL##*/}}
    work=$(mktemp -d "${CAIRN_TEST_DIR:-/var/tmp}/cairn-$1.XXXXXX")
    D=$work/cluster M=$work/mnt
    mkdir -p "$M"
    trap finish EXIT
    if [ "$(id -u)" -ne 0 ] || [ ! -e /dev/fuse ]; then
        echo "ok $test_name # skipped: needs root and /dev/fuse"
        exit 0
    fi
}

ok() { echo "ok $test_name: $1"; }
skip() { echo "ok $test_name: $1 # skipped: $2"; } # STEP WHY
not_ok() { echo "not ok $test_name: $1"; failed_steps=$((failed_steps + 1)); }
# check NAME COMMAND...: the step succeeds when the command does.
check() {
    local name=$1; shift
    if "$@" > "${step_output:-$work/step.out}" 2>&1; then ok "$name"; else
        tail -15 "${step_output:-$work/step.out}" | sed 's/^/# /'
        not_ok "$name"
    fi
}
# refuse NAME CODE PATTERN COMMAND...: it must fail with this exit code and say PATTERN.
refuse() {
    local name=$1 code=$2 pattern=$3 status; shift 3
    timeout 30 "$@" > "${step_output:-$work/step.out}" 2>&1
    status=$?
    if [ "$status" -eq "$code" ] && grep -qE "$pattern" "${step_output:-$work/step.out}"; then ok "$name"; else
        echo "# exit $status, wanted $code; said:"; tail -5 "${step_output:-$work/step.out}" | sed 's/^/# /'
        not_ok "$name"
    fi
}

cluster_up() { timeout 300 "$cairn" dev up --dir "$D" --mount "$M" "$@" > "$work/up.out" 2>&1 || {
    sed 's/^/# /' "$work/up.out"; not_ok "cluster starts"; exit 1; }; }
# few_shards COUNT OPTIONS...: makes a cluster that has so many shards when it is started, so that each start costs less.
few_shards() {
    local count=$1; shift
    cluster_up "$@" && cluster_down && rm -r "$D"/[cm][0-9]*/data && sed -i "/^\[cluster\]/a shards = $count" "$D"/m[0-9]*/metaserver.conf
}
# cluster_for USER: what another user needs to go past the mount: a directory like $D, with a key that he may read. Prints it.
cluster_for() { install -d -o "$1" "$work/of-$1" && install -o "$1" -m 600 "$D/metaservers" "$D/key" "$work/of-$1" && echo "$work/of-$1"; }

# The cluster gets a disk of its own, whose power can be cut. It fails where there are no loop devices.
own_disk() { # [xfs]
    local mkfs=(mkfs.ext4 -m 0)
    [ "${1:-}" != xfs ] || mkfs=(mkfs.xfs)
    mkdir "$work/disk" && truncate -s 3G "$work/disk.img" && "${mkfs[@]}" -q "$work/disk.img" && mount -o loop "$work/disk.img" "$work/disk" &&
        D=$work/disk/cluster
}
# Nothing more is flushed, and all processes are killed. Then the disk is there again, and nothing runs.
cut_power() {
    python3 -c "
import fcntl, os, struct
fcntl.ioctl(os.open('$work/disk', os.O_RDONLY), 0x8004587d, struct.pack('I', 2))  # EXT4_IOC_SHUTDOWN"
    "$cairn" dev kill --dir "$D" all > /dev/null 2>&1 || pkill -9 -f "$D"
    wait_for 60 umount "$work/disk" || { not_ok "the disk is free"; exit 1; }
    mount -o loop "$work/disk.img" "$work/disk" || { not_ok "the disk mounts again"; exit 1; }
}

cluster_down() { timeout 120 "$cairn" dev down --dir "$D" > "$work/down.out" 2>&1; }
# drop_pages DIRECTORY: of a mount. The kernel forgets the contents of its files. Emptying the machine's caches would slow down all other tests.
drop_pages() {
    python3 - "$1" << 'P'
import os, sys
for directory, _, names in os.walk(sys.argv[1]):
    for name in names:
        if os.path.isfile(path := f'{directory}/{name}'):
            fd = os.open(path, os.O_RDONLY)
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            os.close(fd)
P
}
# unsupervise MOUNT: when its process is killed, no successor comes, as on a host that has died.
unsupervise() { pkill -TERM -f "^cairn-(supervise|watcher) $1\$"; }
# A new mount has empty caches.
remount() {
    timeout 30 "$cairn" umount "$M" && cluster_up
}
# The status as one JSON value: status_value replicas.under style paths, by python for portability.
status_json() { timeout 20 "$cairn" status --cluster "$D" -o json; }
status_value() { status_json | python3 -c "
import json,sys
v=json.load(sys.stdin)
for k in '$1'.split('.'): v=v[k]
print(v)" 2>/dev/null; }
# What was removed leaves the trash, so that its chunks are deleted. Through the mount, which first sends what it has queued.
purge_trash() { timeout 120 "$cairn" trash purge "$M" --yes > /dev/null; }
# wait_for SECONDS COMMAND...: until the command succeeds.
wait_for() {
    local end=$((SECONDS + $1 * slowness)); shift
    until "$@" > /dev/null 2>&1; do [ $SECONDS -lt $end ] || return 1; sleep 0.3; done
}
all_copies() { [ "$(status_value replicas.under)" = 0 ] && [ "$(status_value replicas.unavailable)" = 0 ]; }

finish() {
    local code=$?
    "$cairn" umount --force "$M" > /dev/null 2>&1
    [ -e "$D/cluster.ini" ] && timeout 120 "$cairn" dev down --dir "$D" > /dev/null 2>&1
    umount -l "$M" 2> /dev/null
    for log in "$D"/*/log; do
        [ -e "$log" ] || continue
        if grep -nE "$broken" "$log" > /dev/null; then
            grep -nE -A12 "$broken" "$log" | head -30 | sed 's/^/# /'
            not_ok "no daemon met a broken invariant (${log#"$D"/})"
        fi
    done
    if [ $failed_steps -eq 0 ] && [ $code -eq 0 ]; then umount -l "$work/disk" 2> /dev/null; rm -rf "$work"; else
        for log in "$D"/*/log; do [ -e "$log" ] && { echo "# --- ${log#"$D"/}"; tail -5 "$log" | sed 's/^/# /'; }; done
        umount -l "$work/disk" 2> /dev/null
        echo "# kept: $work"
        [ $failed_steps -gt 0 ] && exit 1
    fi
    [ $failed_steps -eq 0 ] || exit 1
}
