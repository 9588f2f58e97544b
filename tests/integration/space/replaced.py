"""replaced.py MOUNT SECOND SECONDS: a file is replaced by rename again and again, while both mounts open it. No open fails.

A file that had no name any more when it was opened stays open until the trash has lost it, and must then be readable."""
import json
import multiprocessing
import os
import subprocess
import sys
import time

mount, second, seconds = sys.argv[1], sys.argv[2], float(sys.argv[3])
cairn = os.environ['CAIRN']
KEPT_MAX = 200


def publish(number):
    with open(f'{mount}/state.new', 'w') as f:
        f.write(str(number))
    os.replace(f'{mount}/state.new', f'{mount}/state')


def read(at, stop, purged):
    kept, count = [], 0
    while not stop.is_set():
        fd = os.open(f'{at}/state', os.O_RDONLY)
        count += 1
        if len(kept) < KEPT_MAX and os.fstat(fd).st_nlink == 0:
            kept.append(fd)
            continue
        assert os.read(fd, 100), 'empty'
        os.close(fd)
    assert count > 1, f'one call through {at} took all the time'
    purged.wait()
    for fd in kept:
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        assert os.read(fd, 100), 'empty'
    print(f'{count} opens through {at}, {len(kept)} of files without a name')


def is_purged():
    status = json.loads(subprocess.run([cairn, 'status', '-o', 'json'], capture_output=True, check=True).stdout)
    return status['trash']['names'] == 0 and status['deletes_pending'] == 0


publish(0)
stop, purged = multiprocessing.Event(), multiprocessing.Event()
readers = [multiprocessing.Process(target=read, args=(at, stop, purged), daemon=True) for at in (mount, second) * 2]
for reader in readers:
    reader.start()
end, made = time.monotonic() + seconds, 0
while time.monotonic() < end:
    made += 1
    publish(made)
stop.set()
while not is_purged():
    assert time.monotonic() < end + 60, 'the trash stays'
    time.sleep(0.3)
purged.set()
for reader in readers:
    reader.join()
print(f'{made} replacements')
sys.exit(any(reader.exitcode for reader in readers))
