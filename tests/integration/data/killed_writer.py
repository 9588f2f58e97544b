"""The steps of t0066. usage: killed_writer.py STEP MOUNT SECOND-MOUNT CHUNK-DATA"""
import mmap, os, pathlib, sys, time

import deadline

step, one, two, chunks = sys.argv[1:5]
LOST, END = b'lost' * 5000, 40000
STARTS = {'empty': b'', 'short': b'kept'}  # without a chunk, and with one


def by_write(fd, path):
    os.pwrite(fd, b'x', END - 1)


def by_truncate(fd, path):
    os.truncate(path, END), by_write(fd, path)


def by_fallocate(fd, path):
    os.posix_fallocate(fd, 0, END), by_write(fd, path)


def after_an_append(fd, path):
    """Its commit makes the file look well."""
    os.pwrite(fd, b'\0', os.fstat(fd).st_size), os.fsync(fd), by_write(fd, path)


def after_a_close(fd, path):
    """The mount keeps the delegation of a closed file."""
    null = os.open('/dev/null', os.O_RDONLY)
    os.dup2(null, fd), os.stat(path)
    os.dup2(os.open(path, os.O_RDWR), fd), by_write(fd, path)


def by_mapping(fd, path):
    """Into a hole that was there before."""
    with mmap.mmap(fd, END) as pages:
        pages[END - 1:] = b'x'
        pages.flush()


CASES = [(f'{start}-{way.__name__}', data, way) for start, data in STARTS.items()
         for way in (by_write, by_truncate, by_fallocate, after_an_append, after_a_close)] + [('hole', bytes(0), by_mapping)]


def write():
    for name, data, way in CASES:
        pathlib.Path(one, name).write_bytes(data)
    os.truncate(f'{one}/hole', END)
    for name, data, way in CASES:
        os.pwrite(os.open(f'{two}/{name}', os.O_RDWR), LOST, len(data))
    limit = deadline.after(30)
    while sum(LOST in path.read_bytes() for path in pathlib.Path(chunks).glob('1-*/*')) < len(CASES):
        assert time.monotonic() < limit
        time.sleep(.1)
    # Not by a new process: it would close its copies of the descriptors, and a close commits.
    for path in pathlib.Path('/proc').glob('[0-9]*/cmdline'):
        try:
            words = path.read_text(errors='replace').split('\0')
        except OSError:
            continue
        if words[0].endswith('cairn-mount') and two in words:
            os.kill(int(path.parent.name), 9)


def grow():
    lost = 0
    for name, data, way in CASES:
        path = f'{one}/{name}'
        fd = os.open(path, os.O_RDWR)
        before = os.pread(fd, END, 0)[:END - 1]
        lost += LOST not in before
        way(fd, path)
        os.fsync(fd)
        got = os.pread(os.open(path, os.O_RDONLY | os.O_DIRECT), 2 * END, 0)
        assert got == before.ljust(END - 1, b'\0') + b'x', f'{name}: {got.count(b"lost") * 4} lost bytes are back'
    print(f'# {lost} of {len(CASES)} files had lost the write')  # a mount commits after 5 s by itself


globals()[step]()
