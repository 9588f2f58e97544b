#!/bin/bash
# full-trash.sh BUILD: what an unlink through a mount costs, and how long ls and one restore take when the trash is large. As root.
#   NAMES=1000000 empty files, with one metaserver
set -eu
cairn=$(realpath "$1")/tools/cairn names=${NAMES:-1000000}
work=$(mktemp -d "${CAIRN_TEST_DIR:-/var/tmp}/cairn-bench.XXXXXX")
trap '"$cairn" dev down --dir "$work/cluster" > /dev/null; rm -rf "$work"' EXIT
mkdir "$work/mnt"
"$cairn" dev up --dir "$work/cluster" --mount "$work/mnt" --meta 1 --chunk 2 > /dev/null
python3 - "$cairn" "$work" "$names" << 'P'
import json, os, subprocess, sys, time
cairn, work, names = sys.argv[1], sys.argv[2], int(sys.argv[3])
BATCH = 10000
pids = {row['name']: row['pid'] for row in json.loads(subprocess.check_output([cairn, 'dev', 'status', '--dir', f'{work}/cluster', '-o', 'json']))}
spent_s = {'m1': 0, 'mount': 0}

def count_cpu(sign):
    subprocess.run(['sync', f'{work}/mnt'], check=True)
    for name in spent_s:
        spent_s[name] += sign * sum(map(int, open(f'/proc/{pids[name]}/stat').read().split()[13:15])) / os.sysconf('SC_CLK_TCK')

def make_and_remove(path, count):
    os.mkdir(path)
    for n in range(count):
        os.close(os.open(f'{path}/{n}', os.O_CREAT))
    count_cpu(-1)
    subprocess.run(['rm', '-r', path], check=True)
    count_cpu(1)

for batch in range(names // BATCH):
    make_and_remove(f'{work}/mnt/{batch}', BATCH)
print('CPU for each unlink:', ', '.join(f'{name} {seconds / names * 1e6:.1f} us' for name, seconds in spent_s.items()))
make_and_remove(f'{work}/mnt/thesis', 1000)
for words in ('ls', ''), ('ls', 'thesis'), ('restore', 'thesis'):
    begun = time.monotonic()
    lines = subprocess.check_output([cairn, 'trash', words[0], f'{work}/mnt/{words[1]}']).count(b'\n')
    print(f'trash {words[0]} /{words[1]}: {time.monotonic() - begun:.1f} s, {lines} lines')
P
