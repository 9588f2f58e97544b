#!/bin/bash
# Two mounts use one file at once (docs/internals/coherence.md, "Delegations"): appends, readers, mappings; and one of them stops or
# dies while the other one waits for it. CASES="mapped appends": only these of share.py.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0051-shared-files
cluster_up --chunk 2
chmod 755 "$work" # other users come along
second=$work/second
mkdir "$second"
check "a second mount" "$cairn" mount "$D" "$second"
trap 'finish_code=$?; "$cairn" umount --force "$second" > /dev/null 2>&1; (exit $finish_code); finish' EXIT
mount_pid() { pgrep -f "^cairn-mount .*$1\$"; }

for case in ${CASES:-$(python3 "$here/share.py")}; do
    check "nothing is lost, torn or old: $case" timeout 240 python3 "$here/share.py" "$M" "$second" "$case"
done
[ -z "${CASES:-}" ] || exit 0

# Who asks a silent mount where a file ends hears the truth when it goes on: the file was cut before.
head -c 5000 /dev/zero > "$M/cut"
python3 -c '
import os, sys, time
file = os.open(sys.argv[1], os.O_RDONLY)
print(len(os.read(file, 9000)), flush=True)
while not os.path.exists(sys.argv[2]):
    time.sleep(0.01)
print(os.lseek(file, 0, os.SEEK_END), flush=True)' "$second/cut" "$work/is_silent" > "$work/ends" &
wait_for 10 grep -qx 5000 "$work/ends"
truncate -s 3000 "$M/cut"

# P1: fdatasync of an overwrite asks the leader nothing. A mount that has lost its session meanwhile must not succeed with it.
overwrites_late() {
    python3 - "$M/pages" "$second/pages" "$(mount_pid "$second")" << 'P'
import os, signal, sys
mine, holder = os.open(sys.argv[2], os.O_RDWR | os.O_CREAT), int(sys.argv[3])
os.write(mine, b'first'), os.fsync(mine), os.pwrite(mine, b'kept.', 0), os.fdatasync(mine), os.pwrite(mine, b'late.', 0)
os.kill(holder, signal.SIGSTOP)
try:
    other = os.open(sys.argv[1], os.O_RDWR)
    assert os.pread(other, 5, 0) == b'kept.'
    os.pwrite(other, b'other', 0), os.fsync(other)
finally:
    os.kill(holder, signal.SIGCONT)
try:
    os.fdatasync(mine)
    sys.exit('fdatasync has succeeded')
except OSError:
    assert os.pread(other, 5, 0) == b'other'
os._exit(0)
P
}
check "fdatasync keeps an overwrite, and fails after the session has ended" overwrites_late

# L16, L19: what a silent mount has synced is there; what it has not may be gone, and others go on.
unsupervise "$second"
holder=$(mount_pid "$second")
for signal in STOP KILL; do
    python3 -c '
import os, sys
file = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_APPEND)
os.write(file, b"synced\n"); os.fsync(file)' "$second/held$signal"
    python3 -c '
import os, sys, time
file = os.open(sys.argv[1], os.O_WRONLY | os.O_APPEND)
os.write(file, b"lost\n"); print(flush=True); time.sleep(100)' "$second/held$signal" > "$work/wrote$signal" &
    writer=$!
    wait_for 10 test -s "$work/wrote$signal"
    kill -$signal "$holder"
    touch "$work/is_silent"
    check "others go on after SIG$signal" timeout 20 bash -c "echo more >> '$M/held$signal'"
    check "and what was synced is there" grep -qx synced "$M/held$signal"
    if [ $signal = STOP ]; then
        kill -CONT "$holder"
        check "it sees the same" wait_for 20 cmp -s "$M/held$signal" "$second/held$signal"
        check "and where another file ends" wait_for 20 grep -qx 3000 "$work/ends"
    fi
    kill -9 $writer
    wait $writer 2> /dev/null || true
done
