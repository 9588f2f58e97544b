"""What the steps of this subject share. snapshots.sh sets the environment, and calls a step by its name."""
import contextlib, ctypes, errno, glob, json, os, subprocess, sys

import deadline

CLUSTER, WORK = os.environ['CAIRN_CLUSTER'], os.environ['WORK']
MOUNTS = FIRST, SECOND = f'{WORK}/mnt', f'{WORK}/second'
BLOCK, MIB, CHUNK = 4096, 1 << 20, 64 << 20
RESERVE, PUNCH, ZERO = 0, 3, 16  # modes of fallocate(2)
libc = ctypes.CDLL(None, use_errno=True)
# It takes the snapshots. A later child would inherit open files, and flush them by closing them: the pause would find nothing to do.
shell = subprocess.Popen(['sh'], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def run_step(steps):
    steps[sys.argv[1]](*sys.argv[2:])


def tool(*words):
    return subprocess.check_output([os.environ['TOOL'], *words], timeout=deadline.patiently(300))


def ask(*words):
    return json.loads(tool(*words, '-o', 'json'))


def take(directory, name):
    print(f'"$TOOL" snapshot create cairn:/{directory} {name} < /dev/null > /dev/null; echo $?', file=shell.stdin, flush=True)
    assert shell.stdout.readline() == '0\n'


def drop(directory, name):
    tool('snapshot', 'rm', f'cairn:/{directory}', str(name), '--yes')


def stored(path):
    """The contents, past all caches."""
    return tool('cat', f'cairn:/{path}')


@contextlib.contextmanager
def opened(path, flags=os.O_RDWR | os.O_CREAT):
    fd = os.open(path, flags, 0o644)
    try:
        yield fd
    finally:
        os.close(fd)


def read(path):
    with open(path, 'rb') as file:
        return file.read()


def write(fd, data, offset=0):
    assert os.pwrite(fd, data, offset) == len(data)


def put(path, data):
    with opened(path) as fd:
        write(fd, data)
        os.fsync(fd)
    return data


def patched(data, offset, new):
    return data[:offset].ljust(offset, b'\0') + new + data[offset + len(new):]


def fallocate(fd, mode, offset, size):
    if libc.fallocate64(fd, mode, ctypes.c_int64(offset), ctypes.c_int64(size)) != 0:
        raise OSError(ctypes.get_errno(), 'fallocate')


def copy_range(source, target, size, source_at=0, target_at=0):
    """Stops at the source's end. Returns the bytes that it has copied."""
    done = 0
    while done < size and (more := os.copy_file_range(source, target, size - done, source_at + done, target_at + done)):
        done += more
    return done


def copies_of(file, index='*'):
    """The chunk files with the inode of this path or descriptor in their names."""
    return set(glob.glob(chunk_pattern(file, index)))


def chunk_pattern(file, index='*'):
    return f'{CLUSTER}/c?/data/[1-5]-*/{os.stat(file).st_ino:x}.{index}.*'


def clone(source, target):
    """To a new file, which it syncs. Fails if data was copied."""
    with opened(source, os.O_RDONLY) as old, opened(target) as new:
        assert os.fstat(old).st_size == copy_range(old, new, 1 << 40)
        os.fsync(new)
    assert not copies_of(target), 'it is a copy, and no clone'


def error_of(call):
    """The name of its errno, or None."""
    try:
        call()
    except OSError as error:
        return errno.errorcode[error.errno]
    return None
