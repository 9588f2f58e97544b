"""A file on a mount against one in memory: writes, holes, reservations, truncates in any order. What is read is right, all data
is told as data, and a file that has any has blocks. usage: space_model.py FILE OTHER-MOUNTS-FILE STEPS"""
import ctypes, errno, os, random, sys
path, other, steps = sys.argv[1], sys.argv[2], int(sys.argv[3])
seed = int(os.environ.get('SEED', random.randrange(1 << 30)))
chance = random.Random(seed)
libc = ctypes.CDLL(None, use_errno=True)
CHUNK, KEEP, PUNCH, ZERO = 64 << 20, 1, 2, 16
END = 3 * CHUNK

def fallocate(fd, mode, at, size):
    if libc.fallocate(fd, mode, ctypes.c_long(at), ctypes.c_long(size)) != 0:
        raise OSError(ctypes.get_errno(), 'fallocate')

def place():
    """Near the bounds of chunks and blocks, where mistakes are."""
    at = chance.choice([0, CHUNK, 2 * CHUNK, chance.randrange(END)]) + chance.choice([0, 0, -4096, 4096, -1, 1, 5000, -70000])
    return max(0, min(at, END - 1))

def is_zero(model, at, end):
    return model[at:end] == bytes(max(0, end - at))

def extents(fd):
    at, found = 0, []
    while True:
        try:
            at = os.lseek(fd, at, os.SEEK_DATA)
        except OSError as e:
            assert e.errno == errno.ENXIO, e
            return found
        end = os.lseek(fd, at, os.SEEK_HOLE)
        assert end > at, (at, end)
        found.append((at, end))
        at = end

def check(name, model):
    fd = os.open(name, os.O_RDONLY)
    st = os.fstat(fd)
    assert st.st_size == len(model), (st.st_size, len(model))
    at = 0
    for start, end in extents(fd) + [(len(model), len(model))]:
        assert is_zero(model, at, start), f'data told as a hole in {at}..{start}'
        assert os.pread(fd, min(end - start, 8 << 20), start) == model[start:min(end, start + (8 << 20))], f'wrong bytes in {start}..{end}'
        at = end
    assert st.st_blocks > 0 or is_zero(model, 0, len(model)), 'data without blocks'
    for _ in range(20):
        at = chance.randrange(len(model) + 1)
        assert os.pread(fd, 100000, at) == model[at:at + 100000], f'wrong bytes at {at}'
    os.close(fd)

model, log = bytearray(), []
fd = os.open(path, os.O_CREAT | os.O_RDWR)
try:
    for step in range(steps):
        what, at, size = chance.choice('wwwwpprrkzt'), place(), chance.choice([1, 100, 4096, 5000, 300000, 3 << 20])
        size = min(size, END - at)
        log.append((what, at, size))
        if what == 'w':
            data = chance.randbytes(size)
            os.pwrite(fd, data, at)
            model.extend(bytes(max(0, at + size - len(model))))
            model[at:at + size] = data
        elif what == 't':
            os.ftruncate(fd, at)
            del model[at:]
            model.extend(bytes(at - len(model)))
        else:
            size = max(size, chance.choice([0, CHUNK])) if at + CHUNK <= END else size
            fallocate(fd, {'p': PUNCH | KEEP, 'r': 0, 'k': KEEP, 'z': ZERO}[what], at, size)
            if what in 'rz':
                model.extend(bytes(max(0, at + size - len(model))))
            if what in 'pz':
                end = min(at + size, len(model))
                if end > at:
                    model[at:end] = bytes(end - at)
        if step % 10 == 9:
            check(path, model)
        if step % 50 == 49:
            os.fsync(fd)
            check(path, model)
            fresh = os.open(other, os.O_RDONLY); os.close(fresh)
            check(other, model)
except BaseException:
    print(f'seed={seed} step={len(log)}', log[-12:])
    raise
