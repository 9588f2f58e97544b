"""Interrupts a copy-on-write at a chosen moment. cut_at.c counts its messages. strace slows the chunkservers, and shows how far they are."""
import contextlib, fcntl, glob, mmap, os, re, signal, struct, subprocess

import deadline
from chunk_files import HEADER, Chunk
from cluster import wait_for
from frozen import (BLOCK, FIRST, MIB, SECOND, WORK, ask, chunk_pattern, clone, copies_of, drop, error_of, opened, patched, put, read, run_step,
                    stored, take, write)

SIZE = int(os.environ.get('COW_MIB', 8)) * MIB
AT, NEW = SIZE - BLOCK, bytes(BLOCK)  # the write that causes the copy. A copier comes there last
DELAY_US = 100000
COUNTED = 'meta_cow|meta_commit|meta_open_r|meta_entry_r|chunk_cow|chunk_write|chunk_change|chain_op|chunk_write_r|done_r'
EXT4_IOC_SHUTDOWN, WITHOUT_FLUSH = 0x8004587d, 2
pids = {row['name']: row['pid'] for row in ask('dev', 'status')}
servers = [name for name in pids if name[0] == 'c']


def until(condition):
    assert wait_for(60, condition, 0.01)


@contextlib.contextmanager
def slow_disks():
    writes, flushes = 'pwrite64,pwritev', 'fdatasync,syncfs'
    options = ['-e', f'trace=pread64,preadv2,{writes},{flushes}', '-e', f'inject={writes}:delay_enter={DELAY_US}',
               '-e', f'inject={flushes}:delay_enter={DELAY_US}']
    tracers = [subprocess.Popen(['strace', '-qqfyz', '-s0', '-p', str(pids[name]), '-o', f'{WORK}/{name}.trace', *options]) for name in servers]
    try:
        until(lambda: not any(b'TracerPid:\t0\n' in read(path) for name in servers for path in glob.glob(f'/proc/{pids[name]}/task/*/status')))
        yield
    finally:
        for tracer in tracers:
            tracer.kill()
            tracer.wait()


def trace(server):
    return read(f'{WORK}/{server}.trace').decode()


class CopyOnWrite:
    """A program that writes to a frozen file, and syncs it."""

    def __init__(self, name):
        self.pattern = chunk_pattern(f'{FIRST}/{name}')
        self.old = set(glob.glob(self.pattern))
        self.writer = subprocess.Popen(['dd', 'if=/dev/zero', f'of={FIRST}/{name}', f'bs={BLOCK}', f'seek={AT // BLOCK}', 'count=1',
                                        'conv=notrunc,fsync', 'status=none'])

    def copies(self):
        return set(glob.glob(self.pattern)) - self.old

    def reach(self, size):
        """Returns the name of the new chunk."""
        until(lambda: any(os.path.getsize(path) >= HEADER + size for path in self.copies()))
        return os.path.basename(min(self.copies()))


def make_clone(name):
    """For the cloner the two change places: only the first file has the inode of the frozen chunk."""
    first, second = (name, f'{name}.source') if name.startswith('cloner') else (f'{name}.source', name)
    data = put(f'{FIRST}/{first}', put(f'{WORK}/{name}', os.urandom(SIZE)))
    clone(f'{FIRST}/{first}', f'{FIRST}/{second}')
    return data


# ---- power cuts ----

def cut_power():
    def shut_down():
        with opened(f'{WORK}/disk', os.O_RDONLY) as fd:
            fcntl.ioctl(fd, EXT4_IOC_SHUTDOWN, struct.pack('I', WITHOUT_FLUSH))

    assert error_of(shut_down) in (None, 'EIO')  # of an XFS that is down already
    for pid in filter(None, pids.values()):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def cut_after_message(moment):
    """Of the copy-on-write, the write and its fsync. The file MOMENT.synced tells that the program has ended well before."""
    table = read(f'{os.path.dirname(__file__)}/../../../common/wire/messages.tbl').decode()
    names = {int(code, 16): name for code, name in re.findall(rf'MSG\((\w+), ({COUNTED}),', table)}
    make_clone(moment)
    with opened(f'{WORK}/control') as control:
        def state():
            return dict(zip(('target', 'count', 'is_cut', 'code'), struct.unpack('4I', os.pread(control, 16, 0))))

        write(control, bytes(16) + bytes(code in names for code in range(1 << 16)))
        write(control, struct.pack('I', int(moment.split('-')[1])))
        writer = CopyOnWrite(moment).writer
        until(lambda: state()['is_cut'] or writer.poll() is not None)
        if writer.poll() == 0:
            put(f'{WORK}/{moment}.synced', b'')
        else:
            assert state()['is_cut']
        cut_power()
        assert state()['count'] > 0
        print(f'# after {names.get(state()["code"], "all messages")}')
        write(control, bytes(4))


def cut_after_write(moment):
    make_clone(moment)
    fd = os.open(f'{FIRST}/{moment}', os.O_RDWR)
    write(fd, NEW, AT)
    assert copies_of(fd), 'the write has not waited for its copy-on-write'
    cut_power()


def cut_after_clone(moment):
    """Only the clone is synced."""
    write(os.open(f'{FIRST}/{moment}.source', os.O_RDWR | os.O_CREAT), put(f'{WORK}/{moment}', os.urandom(SIZE)))
    clone(f'{FIRST}/{moment}.source', f'{FIRST}/{moment}')
    cut_power()


def cut(moment):
    {'committed': cut_after_write, 'cloned': cut_after_clone}.get(moment, cut_after_message)(moment)


def is_whole(moment):
    old, seen = read(f'{WORK}/{moment}'), read(f'{FIRST}/{moment}')
    new = patched(old, AT, NEW)
    assert seen in ([old] if moment == 'cloned' else [new] if os.path.exists(f'{WORK}/{moment}.synced') else [old, new])
    put(f'{FIRST}/{moment}', b'again')
    assert stored(moment) == patched(seen, 0, b'again')
    assert stored(f'{moment}.source') == old


# ---- other faults ----

def stall_copier():
    new = patched(make_clone('stalled'), AT, NEW)
    source = os.path.basename(min(copies_of(f'{FIRST}/stalled.source')))
    with slow_disks():
        cow = CopyOnWrite('stalled')
        half = cow.reach(MIB)
        copier = max(servers, key=lambda server: trace(server).count(f'/{source}>'))
        assert f'/{source}>' in trace(copier)
        os.kill(pids[copier], signal.SIGSTOP)
        until(lambda: 'stopped by SIGSTOP' in trace(copier))  # or the signal could end with the tracer
    try:
        assert cow.writer.wait(timeout=deadline.patiently(200)) == 0
    finally:
        os.kill(pids[copier], signal.SIGCONT)

    def own_copies():
        return [Chunk(path).bytes[HEADER:HEADER + SIZE] for path in cow.copies() if os.path.basename(path) == newest]

    newest = max(map(os.path.basename, cow.copies()), key=lambda name: int(name.split('.')[2], 16))
    assert newest != half, 'two copiers have had the same chunk'
    assert wait_for(120, lambda: ask('status')['replicas']['under'] == 0 and own_copies() == [new, new])
    assert stored('stalled') == new


@contextlib.contextmanager
def stopped(*names):
    for name in names:
        os.kill(pids[name], signal.SIGSTOP)
    try:
        yield
    finally:
        for name in names:
            os.kill(pids[name], signal.SIGCONT)


def kill_cloner():
    """It dies while its clone waits for the fsync of the source."""
    with opened(f'{FIRST}/unsynced') as source, opened(f'{FIRST}/target') as target:
        with stopped(*servers):
            write(source, os.urandom(2 * MIB))
            if (pid := os.fork()) == 0:
                os.copy_file_range(source, target, 2 * MIB, 0, 0)
                os._exit(0)
            until(lambda: read(f'/proc/{pid}/syscall').split()[5:6] == [hex(2 * MIB).encode()])
            os.kill(pid, signal.SIGKILL)
            until(lambda: b'VmSize' not in read(f'/proc/{pid}/status'))  # its call has ended
            os.ftruncate(target, 0)
        os.waitpid(pid, 0)
        os.fsync(source)
        assert not wait_for(2, lambda: stored('target'))  # a clone tries so long
        write(target, b'own')
    assert stored('target') == b'own'


def delay_page():
    """The write-back needs a renewal, and the leader does not reply within the second mount's timeout of 5 s."""
    put(f'{SECOND}/mapped', b'old')
    # It starts first, because its copy of the descriptor would write the page back.
    with (subprocess.Popen(['sh', '-c', f'read _; sleep 7; kill -CONT {pids["m1"]}'], stdin=subprocess.PIPE) as waker,
          opened(f'{SECOND}/mapped') as fd, mmap.mmap(fd, 3) as mapping):
        mapping[:] = b'new'
        take('', 'mapped')
        os.kill(pids['m1'], signal.SIGSTOP)
        waker.stdin.close()
        mapping.flush()
        assert (stored('mapped'), stored('.snap/mapped/mapped')) == (b'new', b'old')
    drop('', 'mapped')


run_step(globals())
