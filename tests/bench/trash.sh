#!/bin/bash
# trash.sh BUILD: how long a restore and a purge of many files take, and what another mount's calls take meanwhile. As root.
#   FILES=100000, in 100 directories; each has one byte
set -eu
cairn=$(realpath "$1")/tools/cairn
work=$(mktemp -d "${CAIRN_TEST_DIR:-/var/tmp}/cairn-bench.XXXXXX")
export CAIRN_CLUSTER=$work/cluster
trap 'touch "$work/stop"; "$cairn" umount --force "$work/second"; "$cairn" dev down --dir "$work/cluster" > /dev/null; rm -rf "$work"' EXIT
mkdir "$work/mnt" "$work/second"
"$cairn" dev up --dir "$work/cluster" --mount "$work/mnt" --chunk 2 > /dev/null
"$cairn" mount "$work/cluster" "$work/second"
touch "$work/second/probe"

# The other mount changes a mode every 5 ms. Each change is one log entry.
measure() { # NAME COMMAND...
    python3 - "$work/second/probe" "$@" << 'P'
import os, subprocess, sys, time
begun, took = time.monotonic(), []
command = subprocess.Popen(sys.argv[3:], stdout=subprocess.DEVNULL)
while command.poll() is None:
    before = time.monotonic()
    os.chmod(sys.argv[1], 0o600 + len(took) % 8)
    took.append((time.monotonic() - before) * 1000)
    time.sleep(0.005)
took.sort()
print(f'{sys.argv[2]:8} {time.monotonic() - begun:6.1f} s   chmod: median {took[len(took) // 2]:.1f} ms, p99 {took[len(took) * 99 // 100]:.1f} ms, '
      f'longest {took[-1]:.0f} ms')
sys.exit(command.returncode)
P
}
python3 - "$work/mnt/tree" "${FILES:-100000}" << 'P'
import os, sys
for n in range(int(sys.argv[2])):
    if n < 100:
        os.makedirs(f'{sys.argv[1]}/{n}')
    with open(f'{sys.argv[1]}/{n % 100}/{n}', 'w') as f:
        f.write('x')
P
sync "$work/mnt"
measure idle sleep 5
measure rm "$cairn" rm -r "$work/mnt/tree"
measure ls "$cairn" trash ls "$work/mnt/tree"
measure restore "$cairn" trash restore "$work/mnt/tree"
"$cairn" rm -r "$work/mnt/tree"
measure purge "$cairn" trash purge "$work/mnt/tree" --yes
measure deletes sh -c "until '$cairn' status | grep -q 'deletes pending 0'; do sleep 0.5; done"
"$cairn" fsck | tail -1
