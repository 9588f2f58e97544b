"""Work on two mounts that must not notice what happens to the servers.

usage: steady_load.py MOUNT OTHER STOP-FILE MANIFEST    until STOP-FILE exists; a call that fails ends it with an error
       steady_load.py --verify MOUNT MANIFEST           each file that was fsynced is there and right
"""
import concurrent.futures
import fcntl
import hashlib
import os
import random
import sys
import time

KEPT = 150  # files of each writer


def digest(path):
    with open(path, 'rb') as file:
        return hashlib.sha1(file.read()).hexdigest()


def write(name, here, there, stop):
    """Returns the files that it has kept, with their digests, and its longest step in seconds."""
    kept, longest, number = {}, 0, 0
    os.mkdir(f'{here}/{name}')
    while not os.path.exists(stop):
        began, path, data = time.monotonic(), f'{name}/{number}', os.urandom(random.choice([10, 5000, 300000]))
        with open(f'{here}/{path}.new', 'wb', buffering=0) as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.write(data)
            os.setxattr(file.fileno(), 'user.number', b'%d' % number)
            os.rename(f'{here}/{path}.new', f'{here}/{path}')
            os.fsync(file.fileno())
        kept[path] = hashlib.sha1(data).hexdigest()
        old = random.choice(list(kept))
        assert digest(f'{there}/{old}') == kept[old], old
        assert os.getxattr(f'{there}/{path}', 'user.number') == b'%d' % number, path
        assert len(os.listdir(f'{there}/{name}')) == len(kept)
        if len(kept) > KEPT:
            os.unlink(f'{there}/{old}')
            del kept[old]
        longest, number = max(longest, time.monotonic() - began), number + 1
        time.sleep(0.02)
    print(f'# {name}: {number} files, the longest step took {longest:.1f} s')
    return kept


def load(mount, other, stop, manifest):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, 'a', mount, other, stop), pool.submit(write, 'b', other, mount, stop)]
        with open(manifest, 'w', encoding='ascii') as file:
            file.writelines(f'{path} {sum_}\n' for writer in writers for path, sum_ in writer.result().items())


def verify(mount, manifest):
    with open(manifest, encoding='ascii') as file:
        rows = [line.split() for line in file]
    assert rows and all(digest(f'{mount}/{path}') == sum_ for path, sum_ in rows)


if sys.argv[1] == '--verify':
    verify(*sys.argv[2:])
else:
    load(*sys.argv[1:])
