"""A mount with unsent writes is cut off, and loses its session because another host uses one of its files.

usage: cut_off.py MOUNT OTHER reads|changes COMMAND...    COMMAND gets the word `down` to cut the link, and `up` to repair it
"""
import errno
import os
import pathlib
import subprocess
import sys

mount, other, case, *command = sys.argv[1:]
here, there = pathlib.Path(mount, case), pathlib.Path(other, case)
OLD, NEW, THEIRS = b'old ' * 3000, b'new!' * 2000, b'theirs'
# The offset of the write to each file. The other host uses the first one.
WRITES = {'shared': 100, 'overwritten': 5000, 'appended': len(OLD), 'sparse': len(OLD) + 9000}
# It starts first, because a later child would close its copies of the descriptors, and so flush the files.
switch = subprocess.Popen(['sh', '-c', 'while read -r state; do "$@" "$state"; echo $?; done', 'sh', *command],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def set_link(state):
    print(state, file=switch.stdin, flush=True)
    assert switch.stdout.readline() == '0\n'


def patched(offset, data):
    return OLD[:offset].ljust(offset, b'\0') + data + OLD[offset + len(data):]


def sync_error(fd):
    try:
        os.fsync(fd)
    except OSError as error:
        return errno.errorcode[error.errno]
    return None


there.mkdir()
for name in WRITES:
    (there / name).touch()
fds = {name: os.open(here / name, os.O_RDWR) for name in WRITES}
for fd in fds.values():
    os.write(fd, OLD)
    os.fsync(fd)
wanted = {name: (None, patched(offset, NEW)) for name, offset in WRITES.items()}

set_link('down')
try:
    for name, offset in WRITES.items():
        os.pwrite(fds[name], NEW, offset)
    assert (there / 'shared').read_bytes() == OLD
    if case == 'changes':
        with open(there / 'shared', 'r+b', buffering=0) as file:
            file.seek(WRITES['shared'])
            file.write(THEIRS)
        wanted['shared'] = 'EIO', patched(WRITES['shared'], THEIRS)
finally:
    set_link('up')

for name, (error, data) in wanted.items():
    assert (said := sync_error(fds[name])) == error, f'{name}: fsync says {said}'
    for directory in there, here:
        assert (directory / name).read_bytes() == data, f'{directory / name} has other bytes'
    os.close(fds[name])
