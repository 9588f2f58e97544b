"""Snapshots beside programs that write: the steps of t0176."""
import concurrent.futures, contextlib, hashlib, mmap, os, shutil, sqlite3, subprocess, threading, time

from cluster import wait_for
from frozen import CHUNK, FIRST, MIB, MOUNTS, SECOND, WORK, opened, put, read, run_step, take, write


def contents(directory):
    return {name: read(f'{directory}/{name}') for name in os.listdir(directory) if not os.path.islink(f'{directory}/{name}')}


def digests(files):
    return {name: hashlib.sha1(data).digest() for name, data in files.items()}


class Writers:
    """Two hosts commit to one database. They also count in turns, each in a file of its own, and never sync that."""

    def __init__(self):
        self.stopping = threading.Event()
        self.done = [0, 0, 0]  # acknowledged: the commits of each host, and the count
        os.mkdir(f'{FIRST}/busy')
        with contextlib.closing(sqlite3.connect(f'{FIRST}/busy/db')) as db:
            db.executescript('create table done (host, number, pad); create index pads on done (pad); create table total as select 0 as n')

    def commit(self, host):
        with contextlib.closing(sqlite3.connect(f'{MOUNTS[host]}/busy/db', timeout=120)) as db:
            while not self.stopping.wait(0.03):
                db.executescript(f'''begin immediate; insert into done values ({host}, {self.done[host] + 1}, randomblob(100));
                                     update total set n = n + 1; commit''')
                self.done[host] += 1

    def count(self):
        with opened(f'{FIRST}/busy/ahead') as ahead, opened(f'{SECOND}/busy/behind') as behind:
            while not self.stopping.wait(0.002):
                for fd in ahead, behind:
                    write(fd, b'%12d' % (self.done[2] + 1))
                self.done[2] += 1


def judge(files, before, after):
    """SQLite gets a local copy, since it may have to roll a journal back."""
    ahead, behind = int(files['ahead']), int(files['behind'])
    assert ahead - behind in (0, 1) and before[2] <= behind <= after[2] + 1, (ahead, behind, before, after)
    os.mkdir(f'{WORK}/judged')
    for name, data in files.items():
        put(f'{WORK}/judged/{name}', data)
    with contextlib.closing(sqlite3.connect(f'{WORK}/judged/db')) as db:
        assert db.execute('pragma integrity_check').fetchall() == [('ok',)]
        assert db.execute('select n from total').fetchall() == db.execute('select count(*) from done').fetchall()
        for host in 0, 1:
            [(count, last)] = db.execute('select count(*), max(number) from done where host = ?', (host,))
            assert before[host] <= count == last <= after[host] + 1, (host, count, last, before, after)
    shutil.rmtree(f'{WORK}/judged')


def databases(count):
    writers, seen, after = Writers(), [], [0, 0, 0]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        programs = pool.submit(writers.commit, 0), pool.submit(writers.commit, 1), pool.submit(writers.count)
        try:
            for number in range(int(count)):
                assert wait_for(120, lambda: all(now > then for now, then in zip(writers.done, after)), 0.02), 'a writer has stopped'
                before = list(writers.done)
                take('busy', number)
                after = list(writers.done)
                files = contents(f'{MOUNTS[number % 2]}/busy/.snap/{number}')
                judge(files, before, after)
                seen.append(digests(files))
        finally:
            writers.stopping.set()
            for program in programs:
                program.result()
    for number, first in enumerate(seen):  # on the mount that has not cached it
        assert digests(contents(f'{MOUNTS[1 - number % 2]}/busy/.snap/{number}')) == first, f'snapshot {number} has changed'
    judge(contents(f'{FIRST}/busy'), writers.done, writers.done)
    print('# commits of each host, and the count:', writers.done)


def tool_copies():
    """A snapshot may show a file that is not whole yet. It never changes."""
    os.mkdir(f'{WORK}/source')
    os.mkdir(f'{FIRST}/copied')
    files = {str(n): put(f'{WORK}/source/{n}', os.urandom(9000 if n else 6 * MIB)) for n in range(50)}
    seen = []
    with subprocess.Popen([os.environ['TOOL'], 'cp', '-rq', '--bwlimit', '1M', f'{WORK}/source', 'cairn:/copied/tree']) as copy:
        assert wait_for(60, lambda: os.path.exists(f'{FIRST}/copied/tree'), 0.05)
        while not wait_for(0.5, lambda: copy.poll() is not None, 0.1):
            take('copied', len(seen))
            seen.append(digests(contents(f'{FIRST}/copied/.snap/{len(seen)}/tree')))
    assert copy.returncode == 0 and contents(f'{SECOND}/copied/tree') == files
    assert seen and seen[0] != digests(files), 'no snapshot was taken during the copy'
    for number, first in enumerate(seen):
        assert digests(contents(f'{SECOND}/copied/.snap/{number}/tree')) == first, f'snapshot {number} has changed'


def mapping(chunk_kib):
    """A recall, and then a pause, meet changed pages in 100 frozen chunks."""
    def marks(path):
        with opened(f'{SECOND}/mapped/{path}', os.O_RDONLY) as fd:
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_RANDOM)
            return {os.pread(fd, 2, offset) for offset in offsets}

    def store(byte):
        for offset in offsets:
            pages[offset] = ord(byte)

    offsets = range(0, 100 * CHUNK, CHUNK)
    os.mkdir(f'{FIRST}/mapped')
    with opened(f'{FIRST}/mapped/file') as fd:
        for offset in offsets:
            write(fd, b'a' * (int(chunk_kib) << 10), offset)
        os.fsync(fd)
        with mmap.mmap(fd, 0) as pages, concurrent.futures.ThreadPoolExecutor() as pool:
            pages.madvise(mmap.MADV_RANDOM)
            take('mapped', 'a')
            store('b')
            begun = time.monotonic()
            assert marks('file') == {b'ba'}
            print(f'# the other mount has read all after {time.monotonic() - begun:.1f} s')
            os.fsync(fd)
            take('mapped', 'b')
            store('c')
            flush = pool.submit(os.fsync, fd)
            take('mapped', 'during')
            flush.result()
    assert [marks(path) for path in ('.snap/a/file', '.snap/b/file', 'file')] == [{b'aa'}, {b'ba'}, {b'ca'}]
    assert marks('.snap/during/file') <= {b'ba', b'ca'}


run_step(globals())
