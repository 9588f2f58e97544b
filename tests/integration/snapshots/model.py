"""Random calls on three files against a model, as fsx makes them, with clones and snapshots. SEED= repeats a run.

Data lies only near the borders of chunks, so that copy-on-write has little to copy."""
import collections, contextlib, mmap, os, random, zlib

from chunk_files import HEADER
from frozen import CHUNK, MIB, MOUNTS, PUNCH, RESERVE, ZERO, copies_of, copy_range, drop, fallocate, opened, patched, run_step, take, write

REACH = 32 << 10
WINDOWS = range(0, REACH), range(CHUNK - REACH, CHUNK + REACH), range(2 * CHUNK - REACH, 2 * CHUNK + REACH)
NAMES = 'abc'
SNAPSHOTS_MAX = 4


class Content:
    """The size of a file, and the bytes of each window. Those behind the end are zeros."""

    def __init__(self, size=0, data=None):
        self.size, self.data = size, dict(data or {window: bytes(len(window)) for window in WINDOWS})

    def pieces(self, start, stop):
        """The offset and the bytes of what each window has of this range."""
        for window in WINDOWS:
            if (first := max(start, window.start)) < (last := min(stop, window.stop, self.size)):
                yield first, self.data[window][first - window.start:last - window.start]

    def read(self, start, stop):
        return b''.join(data for _, data in self.pieces(start, stop))

    def write(self, offset, data):
        [window] = (window for window in WINDOWS if offset in window)
        self.data[window] = patched(self.data[window], offset - window.start, data)
        self.size = max(self.size, offset + len(data))

    def punch(self, start, stop):
        for offset, data in self.pieces(start, stop):
            self.write(offset, bytes(len(data)))

    def truncate(self, size):
        self.punch(size, self.size)
        self.size = size

    def compare(self, fd):
        assert os.fstat(fd).st_size == self.size, f'the size is {os.fstat(fd).st_size}, and not {self.size}'
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_RANDOM)
        for offset, data in self.pieces(0, self.size):
            assert os.pread(fd, len(data), offset) == data, f'the window at {offset} differs'


def digest(chunk_file):
    """None: it is deleted."""
    with contextlib.suppress(FileNotFoundError), opened(chunk_file, os.O_RDONLY) as fd:
        return [zlib.crc32(os.pread(fd, REACH, HEADER + at).ljust(REACH, b'\0')) for at in (0, CHUNK - REACH)]
    return None


class Run:
    def __init__(self, mounts, seed):
        self.mounts, self.chance, self.directory = mounts, random.Random(seed), f'model{len(mounts)}'
        os.mkdir(self.path(mounts[0]))
        self.fds = {(mount, name): os.open(self.path(mount, name), os.O_RDWR | os.O_CREAT) for mount in mounts for name in NAMES}
        self.files = {name: Content() for name in NAMES}
        self.snapshots = {}       # number -> name -> content
        self.digests = {}         # of frozen chunk files
        self.just_frozen = set()  # names that no call has used since
        self.counts, self.calls = collections.Counter(), collections.deque(maxlen=6)
        self.mount = self.name = self.other = None
        self.is_frozen = False

    def path(self, mount, name=''):
        return f'{mount}/{self.directory}/{name}'

    def span(self):
        window = self.chance.choice(WINDOWS)
        start = self.chance.choice(window[::self.chance.choice((1, 4096))])
        return start, min(window.stop, start + self.chance.choice((1, 4096, self.chance.randrange(1, REACH))))

    def check_frozen(self):
        for path, before in list(self.digests.items()):
            if (now := digest(path)) is None:
                del self.digests[path]
            assert now in (None, before), f'the frozen chunk {path} has changed'

    def freeze(self, names):
        self.check_frozen()
        self.digests |= {path: digest(path) for name in names for path in copies_of(self.fds[self.mount, name])}
        self.just_frozen |= set(names)

    def check_snapshot(self, mount, number):
        for name, content in self.snapshots[number].items():
            with opened(self.path(mount, f'.snap/{number}/{name}'), os.O_RDONLY) as fd:
                content.compare(fd)

    # ---- the calls ----

    def write(self, fd, file, start, stop):
        index, data = start // CHUNK, self.chance.randbytes(stop - start)
        needs_cow = self.is_frozen and any(file.read(index * CHUNK, (index + 1) * CHUNK))
        before = copies_of(fd, index) if needs_cow else None
        write(fd, data, start)
        file.write(start, data)
        if needs_cow:
            os.fsync(fd)
            assert copies_of(fd, index) - before, 'a write to a frozen chunk has made no new one'
            self.counts['cow_count'] += 1

    def read(self, fd, file, start, stop):
        assert os.pread(fd, stop - start, start) == file.read(start, stop)

    def map(self, fd, file, start, stop):
        stop, base = min(stop, file.size), start - start % mmap.PAGESIZE
        if start < stop:
            with mmap.mmap(fd, stop - base, offset=base) as mapping:
                mapping.madvise(mmap.MADV_RANDOM)
                assert mapping[start - base:] == file.read(start, stop)
                mapping[start - base:] = data = self.chance.randbytes(stop - start)
                mapping.flush()
            file.write(start, data)

    def truncate(self, fd, file, start, _):
        os.ftruncate(fd, start)
        file.truncate(start)

    def punch(self, fd, file, start, stop):
        stop += self.chance.choice((0, 0, 0, CHUNK))
        fallocate(fd, PUNCH, start, stop - start)
        file.punch(start, stop)

    def zero(self, fd, file, start, stop):
        fallocate(fd, ZERO, start, stop - start)
        file.write(start, bytes(stop - start))

    def reserve(self, fd, file, start, stop):
        fallocate(fd, RESERVE, start, stop - start)
        file.size = max(file.size, stop)

    def source(self):
        """The kernel cuts a copy at the size that it knows, and does not ask. cp calls fstat, too."""
        fd, file = self.fds[self.mount, self.other], self.files[self.other]
        assert os.fstat(fd).st_size == file.size
        return fd, file

    def copy(self, fd, file, start, stop):
        (source_fd, source), (first, last) = self.source(), self.span()
        size = min(stop - start, last - first)
        data = source.read(first, first + size)
        assert copy_range(source_fd, fd, size, first, start) == len(data)
        if data:
            file.write(start, data)

    def clone_from(self, source_fd, source, fd, file):
        """True if the disks show that it was a clone."""
        start = self.chance.choice((0, 0, CHUNK))
        stop = min(source.size, start + self.chance.choice((1, 3, 3)) * CHUNK)
        if stop - start < MIB:
            return False
        self.truncate(fd, file, start, None)
        os.fsync(fd)
        before = copies_of(fd)
        assert copy_range(source_fd, fd, stop - start, start, start) == stop - start
        for offset, data in source.pieces(start, stop):
            file.write(offset, data)
        file.size = stop
        os.fsync(fd)
        is_clone = copies_of(fd) <= before
        self.counts['clones' if is_clone else 'refused clones'] += 1
        return is_clone

    def clone(self, fd, file, *_):
        if self.clone_from(*self.source(), fd, file):
            self.freeze([self.other])

    def put_back(self, fd, file, *_):
        if self.snapshots:
            number, name = self.chance.choice(list(self.snapshots)), self.chance.choice(NAMES)
            with opened(self.path(self.mount, f'.snap/{number}/{name}'), os.O_RDONLY) as source_fd:
                self.clone_from(source_fd, self.snapshots[number][name], fd, file)

    def snapshot(self, *_):
        self.counts['snapshots'] += 1
        take(self.directory, self.counts['snapshots'])
        self.snapshots[self.counts['snapshots']] = {name: Content(file.size, file.data) for name, file in self.files.items()}
        self.freeze(NAMES)
        if len(self.snapshots) > SNAPSHOTS_MAX:
            number = self.chance.choice(list(self.snapshots))
            self.check_snapshot(self.mount, number)
            drop(self.directory, number)
            del self.snapshots[number]

    def sync(self, fd, *_):
        os.fsync(fd)

    def reopen(self, fd, file, *_):
        os.close(fd)
        self.fds[self.mount, self.name] = os.open(self.path(self.mount, self.name), os.O_RDWR)
        file.compare(self.fds[self.mount, self.name])

    WEIGHTS = {write: 30, read: 15, map: 8, truncate: 6, punch: 6, zero: 3, reserve: 3, copy: 6, clone: 8, put_back: 2, snapshot: 3, sync: 3, reopen: 7}

    def step(self, number):
        [call], span = self.chance.choices(list(self.WEIGHTS), list(self.WEIGHTS.values())), self.span()
        self.mount, (self.name, self.other) = self.chance.choice(self.mounts), self.chance.sample(NAMES, 2)
        self.is_frozen = self.name in self.just_frozen
        self.just_frozen.discard(self.name)
        self.calls.append(f'{number}: {call.__name__} {self.name} {span} on {os.path.basename(self.mount)}, other {self.other}')
        call(self, self.fds[self.mount, self.name], self.files[self.name], *span)

    def end(self):
        for (_, name), fd in self.fds.items():
            os.fsync(fd)
            self.files[name].compare(fd)
        for mount in MOUNTS:
            for number in self.snapshots:
                self.check_snapshot(mount, number)
        self.check_frozen()
        assert self.counts['cow_count'] and self.counts['snapshots'] and self.counts['clones'] > 10 * self.counts['refused clones']


def play(mount_count, operations):
    seed = int(os.environ.get('SEED') or random.randrange(1 << 32))
    run = Run(MOUNTS[:int(mount_count)], seed)
    try:
        for number in range(int(operations)):
            run.step(number)
        run.end()
    except Exception:
        print(*(f'# {call}' for call in run.calls), sep='\n')
        raise
    finally:
        print(f'# seed={seed}', dict(run.counts))


run_step(globals())
