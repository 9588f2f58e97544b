"""usage: cold_fsx.py CAIRN FSX OPERATIONS MOUNT MOUNT WORK

FSX is the one of Apple's fstools. One runs on each mount, beside jobs that cool everything at once. A file that is written without a pause never cools, so
now and then an fsx stands still. Its file is then cooled, cloned and snapshot, and all of that is read on the other mount."""
import json
import pathlib
import random
import signal
import subprocess
import sys
import time

import deadline

cairn, fsx, operations, *mounts, work = sys.argv[1:]


def run(*words):
    return subprocess.run([cairn, *words], check=True, capture_output=True, text=True, timeout=deadline.patiently(100)).stdout


def is_cold(path):
    return json.loads(run('storage', 'get', path, '-o', 'json'))[0].get('cold_chunks', 0) > 0


def look(n, turn):
    own, other = f'{mounts[n]}/fsx', pathlib.Path(mounts[1 - n], 'fsx')
    subprocess.run(['sync', f'{own}/f{n}'], check=True)
    before = (other / f'f{n}').read_bytes()
    subprocess.run(['cp', '--reflink=auto', f'{own}/f{n}', f'{own}/clone'], check=True)
    run('snapshot', 'create', own, f's{turn}')
    run('storage', 'set', own, '--cold', '4+2', '--after', '0', *['--compress'] * (turn % 2))
    cooled = is_cold(f'{own}/f{n}')
    assert (other / 'clone').read_bytes() == before == (other / f'f{n}').read_bytes()
    return cooled, other / f'.snap/s{turn}/f{n}', before


programs = [subprocess.Popen([fsx, '-q', '-N', str(int(operations) // 2), '-F', str(4 << 20), '-o', str(256 << 10), '-S', str(n + 1), '-P', work,
                              f'f{n}'], cwd=f'{mount}/fsx', stdout=open(f'{work}/fsx{n}.out', 'w'), stderr=subprocess.STDOUT)
            for n, mount in enumerate(mounts)]
turn = cooled_count = 0
try:
    while running := [n for n in range(2) if programs[n].poll() is None]:
        time.sleep(1)
        n = random.choice(running)
        programs[n].send_signal(signal.SIGSTOP)
        time.sleep(0.1)  # its last call ends
        cooled, snapped, before = look(n, turn := turn + 1)
        programs[n].send_signal(signal.SIGCONT)
        cooled_count += cooled
        time.sleep(0.2)
        assert snapped.read_bytes() == before
        run('snapshot', 'rm', f'{mounts[0]}/fsx', f's{turn}', '--yes')
finally:
    for program in programs:
        program.kill()
print(f'{operations} operations; {cooled_count} of {turn} pauses have made the file cold')
for n in range(2):
    print(pathlib.Path(f'{work}/fsx{n}.out').read_text()[-300:].strip())
sys.exit(any(program.returncode for program in programs) or cooled_count == 0)
