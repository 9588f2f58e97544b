"""What programs see when their mount's process is replaced or killed. Without arguments: the cases.

usage: succession.py CASE MOUNT VOLUME OTHER CAIRN CLUSTER
VOLUME is a bind mount of MOUNT/app, and OTHER that directory on another mount."""
import contextlib, errno, fcntl, itertools, mmap, multiprocessing, os, random, signal, sqlite3, subprocess, sys, time

import kernel
from cluster import wait_for

ROUNDS = int(os.getenv('ROUNDS', 8))
CASES = {}


def case(function):
    CASES[function.__name__] = function


def run(*words, **more):
    done = subprocess.run(words, capture_output=True, text=True, **more)
    assert done.returncode == 0, done
    return done.stdout


def replace():
    """By the ioctl: a new process would close its copies of our descriptors, and a close commits."""
    fd = os.open(mount, os.O_RDONLY)
    fcntl.ioctl(fd, 0xca03)
    os.close(fd)


def kill():
    def starts():
        return read(f'{mount}.log').count(b'mount.continued')

    before = starts()
    os.kill(int(read(f'/proc/{supervisor}/task/{supervisor}/children')), signal.SIGKILL)
    assert wait_for(30, lambda: starts() > before, 0.01), 'no successor'


def error_of(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def read(path):
    with open(path, 'rb') as file:
        return file.read()


def make(name, data, flags=0):
    fd = os.open(name, os.O_RDWR | os.O_CREAT | flags)
    os.write(fd, data)
    return fd


def is_locked(name):
    with open(f'{other}/{name}', 'r+') as file:
        return bool(error_of(fcntl.lockf, file, fcntl.LOCK_EX | fcntl.LOCK_NB))


def start(function, *arguments):
    process = multiprocessing.get_context('fork').Process(target=function, args=arguments, daemon=True)
    process.start()
    return process


@contextlib.contextmanager
def stopped(daemon):
    pid = int(read(f'{cluster}/{daemon}/pid'))
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


@case
def a_handover_keeps_data_locks_and_orphans():
    dirty, log, orphan = make('dirty', b'one'), make('log', b'a', os.O_APPEND), kernel.open_nameless('.')
    mapped = mmap.mmap(make('mapped', bytes(8192)), 8192)
    os.mkdir('many')
    for n in range(2000):
        os.close(make(f'many/{n}', b''))
    listing = os.scandir('many')
    names = [next(listing).name]
    fcntl.lockf(dirty, fcntl.LOCK_EX)
    os.write(orphan, b'nameless')
    mapped[:3] = b'map'
    replace(), replace()
    os.write(dirty, b'two'), os.write(log, b'b'), os.fsync(dirty), mapped.flush()
    assert [read(f'{other}/{name}')[:6] for name in ('dirty', 'log', 'mapped')] == [b'onetwo', b'ab', b'map\0\0\0']
    assert os.pread(orphan, 9, 0) == b'nameless'
    assert sorted(names + [entry.name for entry in listing]) == sorted(map(str, range(2000)))
    assert is_locked('dirty')
    os.close(dirty)
    assert not is_locked('dirty')


@case
def a_crash_splits_no_removal():
    for name in 'ab':
        os.close(make(name, b'kept'))
    os.unlink('a'), run('sync', '.')
    kill()
    os.unlink('b'), run('sync', '.')
    run(cairn, 'trash', 'restore', other)
    assert sorted(os.listdir()) == ['a', 'b']


@case
def a_wait_for_a_lock_goes_on():
    def wait():
        fcntl.lockf(os.open('lock', os.O_RDWR), fcntl.LOCK_EX)

    holder = make(f'{other}/lock', b'')
    fcntl.lockf(holder, fcntl.LOCK_EX)
    waiter, victim = start(wait), start(wait)
    assert wait_for(30, lambda: all(read(f'/proc/{p.pid}/syscall').split()[2:3] == [b'%#x' % fcntl.F_SETLKW] for p in (waiter, victim)), 0.05)
    replace()
    victim.kill(), victim.join(30)
    assert waiter.is_alive() and not victim.is_alive()
    os.close(holder), waiter.join(30)
    assert waiter.exitcode == 0


@case
def no_old_page_stays():
    for end in replace, kill:
        kept, closed = make('open', b'o' * 8192), make('closed', b'o' * 8192)
        os.fsync(kept), os.fsync(closed), os.close(closed)
        end()
        for name in 'open', 'closed':
            os.close(make(f'{other}/{name}', b'new'))
        assert read('closed')[:3] == b'new' and os.pread(kept, 3, 0) == b'new', end


@case
def a_handover_leaves_no_credit_behind():
    run(cairn, 'quota', 'set', other, '--size', '8M', '--cluster', cluster)
    os.close(make('first', bytes(1 << 20)))
    replace()
    os.close(make(f'{other}/rest', bytes(7 << 20)))
    assert os.path.getsize('rest') == 7 << 20 and error_of(make, 'more', b'x') == 'EDQUOT'


@case
def a_stuck_handover_lets_other_calls_pass():
    file = make('file', b'a')
    os.fsync(file)
    with stopped('c1'), stopped('c2'):
        os.write(file, b'b')
        replacing = start(replace)
        for n in itertools.count():  # until the handover has held one call up, and let it pass
            began = time.monotonic()
            os.mkdir(f'{n}'), time.sleep(0.01)
            if time.monotonic() > began + 2 or not replacing.is_alive():
                break
    replacing.join(60)
    assert replacing.exitcode == 0


@case
def a_crash_tells_what_it_has_lost():
    clean, dirty = make('clean', b'safe'), make('dirty', b'safe')
    directory = os.open('.', os.O_RDONLY)
    for fd in clean, dirty, directory:
        os.fsync(fd)
    os.mkdir('private'), os.close(make('private/old', b'')), os.fsync(directory)
    with stopped('m1'):
        os.write(dirty, b'lost')
        os.rename('private/old', 'private/new')
        kill(), kill()
    replace()
    assert error_of(os.write, dirty, b'behind a hole') == 'EIO'
    assert [error_of(os.fsync, fd) for fd in (clean, dirty, dirty, directory, directory)] == [None, 'EIO', None, 'EIO', None]
    assert error_of(os.fsync, os.open(f'private/{os.listdir("private")[0]}', os.O_RDONLY)) == 'EIO'
    os.write(clean, b'r'), os.pwrite(dirty, b'!', 9), os.fsync(clean), os.fsync(dirty)
    kill()
    assert [error_of(os.fsync, fd) for fd in (dirty, directory)] == [None, None], 'a loss is told once'
    assert (read(f'{other}/clean'), read(f'{other}/dirty')) == (b'safer', b'safe\0\0\0\0\0!')


@case
def the_directory_with_the_loss_hears_of_it():
    def sync(name):
        return error_of(os.fsync, os.open(name, os.O_RDONLY))

    for name in 'names', 'data', 'whole':
        os.mkdir(name)
    file = make('data/file', b'')
    sync('.')
    with stopped('m1'), stopped('c1'), stopped('c2'):
        os.mkdir('names/lost')
        os.write(file, b'lost'), os.close(file)
        kill()
    assert sync('.') == 'EIO'
    kill(), replace()
    assert [sync(name) for name in 2 * ('whole', 'names', 'data')] == [None, 'EIO', 'EIO', None, None, None]


@case
def a_crash_fences_holders_of_locks():
    locked, orphan = make('locked', b'x'), kernel.open_nameless('.')
    os.write(orphan, b'x'), os.fsync(orphan), os.fsync(locked), fcntl.lockf(locked, fcntl.LOCK_EX)
    kill()
    assert wait_for(30, lambda: not is_locked('locked'), 0.05)
    replace()
    assert error_of(os.write, locked, b'y') == 'EIO' and error_of(os.mkdir, 'elsewhere') == 'EIO'
    os.close(locked), os.mkdir('elsewhere')
    if kernel.has_nameless_files('.'):  # else the trash keeps it
        assert error_of(os.pread, orphan, 1, 0) in ('EIO', 'ESTALE'), 'a file that is gone is not empty'


# ---- under load ----

def commit_row(path, n):
    with contextlib.closing(sqlite3.connect(path, timeout=120)) as db, db:
        db.execute('pragma synchronous = extra')
        db.execute('create table if not exists t (n primary key, filling)')
        db.execute('insert into t values (?, randomblob(3000))', (n,))


def rows():
    with contextlib.closing(sqlite3.connect(f'{other}/db', timeout=120)) as db:
        assert db.execute('pragma integrity_check').fetchall() == [('ok',)]
        return {n for n, in db.execute('select n from t')}


def record(n):
    return b'%09d\n' % n * 700


def under_load(end, jobs, excused):
    """Each job runs with 0, 1, 2 ... in a process. Returns for each the numbers that have succeeded."""
    def work(job, count, pipe):
        good = []
        for n in itertools.takewhile(lambda _: not is_over.is_set(), itertools.count()):
            with contextlib.suppress(*excused):
                job(n)
                good.append(n)
                count.value += 1
        pipe.send(good)

    def await_progress(some):
        before = [count.value for count in some]
        has_moved = wait_for(120, lambda: all(c.value > b or not w.is_alive() for c, b, w in zip(some, before, workers)), 0.05)
        assert has_moved and all(worker.is_alive() for worker in workers), 'a job has failed, or hangs'

    is_over, slowest = multiprocessing.Event(), 0
    counts, pipes = [multiprocessing.RawValue('i') for _ in jobs], [multiprocessing.Pipe() for _ in jobs]
    workers = [start(work, job, count, pipe[1]) for job, count, pipe in zip(jobs, counts, pipes)]
    for _ in range(ROUNDS):
        await_progress(counts[:3])  # the quick jobs
        time.sleep(random.uniform(0, 0.7))
        begun = time.monotonic()
        end()
        slowest = max(slowest, time.monotonic() - begun)
    await_progress(counts)
    is_over.set()
    assert all(pipe[0].poll(120) for pipe in pipes)
    print(f'# {ROUNDS} times {end.__name__}, {slowest:.2f} s at most; jobs done: {[count.value for count in counts]}')
    return [pipe[0].recv() for pipe in pipes]


def untar(n):
    run('bash', '-ec', f'mkdir t{n}; tar xf {mount}.tar -C t{n}; tar df {mount}.tar -C t{n}; rm -r t{n}', cwd=direct)


def use_git(n):
    run('bash', '-ec', f'git init -q g{n}; cd g{n}; seq 2000 | split -l 100; git add .; git -c user.name=a -c user.email=a commit -qm a; git gc -q; git fsck')


@case
def no_call_fails_under_handovers():
    logs = [make(f'{top}/log', b'', os.O_APPEND) for top in ('.', other)]
    jobs = [lambda n: commit_row('db', n), *(lambda n, fd=fd: (os.write(fd, record(n)), time.sleep(0.01)) for fd in logs), untar, use_git]
    committed, here, there, *_ = under_load(replace, jobs, ())
    assert rows() == set(committed)
    log, size = read('log'), len(record(0))
    assert sorted(log[at:at + size] for at in range(0, len(log), size)) == sorted(map(record, here + there))


@case
def no_loss_is_untold_under_kills():
    def append(n):
        assert os.write(log, record(n)) == len(record(n))
        time.sleep(0.02)
        os.fsync(log)

    def sync_after_close(n):
        with open(f'files/{n}', 'wb') as file:
            file.write(record(n))
        time.sleep(0.005)
        with open(f'files/{n}') as file:
            os.fsync(file)

    os.mkdir('files')
    log = make('log', b'', os.O_APPEND)
    os.fsync(log)
    committed, appended, files, *_ = under_load(kill, [lambda n: commit_row('db', n), append, sync_after_close, untar, use_git],
                                                (OSError, sqlite3.OperationalError, AssertionError))
    assert rows() >= set(committed)
    data, size = read(f'{other}/log'), len(record(0))
    assert {data[at:at + size] for at in range(0, len(data), size)} >= set(map(record, appended)) and 0 not in data
    assert all(read(f'{other}/files/{n}') == record(n) for n in files)


if len(sys.argv) == 1:
    sys.exit(print(*CASES))
name, mount, volume, other, cairn, cluster = sys.argv[1:]
supervisor = int(run('pgrep', '-f', f'^cairn-supervise {mount}$'))
run('tar', 'cf', f'{mount}.tar', '-C', f'{os.path.dirname(__file__)}/../../lib', '.')
other, direct = f'{other}/{name}', f'{mount}/app/{name}'
os.mkdir(other), os.chdir(f'{volume}/{name}')
CASES[name]()
