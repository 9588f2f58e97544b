#!/usr/bin/env python3
"""The steps of t0087-quota: quota.py STEP CAIRN MOUNT SECOND_MOUNT [ARGUMENT]. CAIRN_CLUSTER names the cluster."""
import ctypes, errno, json, mmap, os, signal, stat, subprocess, sys, threading, time

MIB = 1 << 20


def tool(*words):
    return subprocess.run([cairn, *words], check=True, stdout=subprocess.PIPE, text=True).stdout


def du(path):
    row = json.loads(tool('du', '-o', 'json', path))[0]
    return row['bytes'], row['files'], row['directories']


def walk(top):
    sizes, dirs = {}, 0
    for directory, subdirs, names in os.walk(top):
        for name in subdirs + names:
            s = os.lstat(f'{directory}/{name}')
            if stat.S_ISDIR(s.st_mode):
                dirs += 1
            else:
                sizes[s.st_ino] = s.st_size if stat.S_ISREG(s.st_mode) else 0
    return sum(sizes.values()), len(sizes), dirs


def fails(code, call, *arguments, **named):
    try:
        call(*arguments, **named)
    except OSError as e:
        assert e.errno == code, e
    else:
        raise AssertionError(f'{call} has succeeded')


def limited(name, *limits):
    os.mkdir(f'{one}/{name}')
    tool('quota', 'set', '--yes', f'{one}/{name}', *limits)
    return f'{one}/{name}', f'{two}/{name}'


def create(path, flags=0):
    return os.open(path, os.O_CREAT | os.O_RDWR | flags, 0o644)


def create_closed(path):
    os.close(create(path))
    return path


def restore(path):
    return subprocess.run([cairn, 'trash', 'restore', path], capture_output=True, text=True)


def sums():
    """The walk comes first: it recalls what a mount has not sent."""
    assert (found := walk(one)) == (kept := du(one)), (found, kept)


def bytes_are_exact():
    """Each mount takes credit, and the other one needs it."""
    here, there = limited('bytes', '--size', '10M')
    fds = [create(f'{here}/a'), create(f'{there}/b', os.O_APPEND)]
    for n in range(160):
        assert os.write(fds[n // 10 % 2], bytes(65536)) == 65536
    for fd in fds:
        fails(errno.EDQUOT, os.write, fd, b'x')
        fails(errno.EDQUOT, os.ftruncate, fd, 5 * MIB + 1)
        fails(errno.EDQUOT, os.posix_fallocate, fd, 0, 5 * MIB + 1)
        os.fsync(fd)
    assert os.pwrite(fds[0], b'in place', 100) == 8
    assert du(here) == (10 * MIB, 2, 0)
    df = os.statvfs(there)
    assert (df.f_blocks * df.f_frsize, df.f_bavail) == (10 * MIB, 0), df
    os.ftruncate(fds[1], 0)
    os.posix_fallocate(fds[0], 0, 6 * MIB)
    os.ftruncate(fds[1], 4 * MIB)
    for fd in fds:
        os.close(fd)
    fails(errno.EDQUOT, os.write, os.open(here, os.O_TMPFILE | os.O_RDWR), b'x')
    nameless = os.open(one, os.O_TMPFILE | os.O_RDWR)
    os.write(nameless, b'x')
    fails(errno.EDQUOT, os.link, f'/proc/self/fd/{nameless}', 'c', dst_dir_fd=os.open(here, os.O_RDONLY))


def refused_bytes_are_gone():
    """Q9: within the cached last page, over further pages, and with a last page that is not cached."""
    here, _ = limited('refused', '--size', '20000')
    for n, (offset, size) in enumerate(((17500, 2600), (100, 8 * 4096 - 100), (17500, 20000))):
        fd = create(path := f'{here}/{n}')
        os.write(fd, b'a' * 18000)
        os.pread(fd, 18000, 0)
        fails(errno.EDQUOT, os.pwrite, fd, b'b' * size, offset)
        assert b'b' not in os.pread(fd, 18000, 0), n
        os.pwrite(fd, b'a', 19999)
        assert os.pread(fd, 20000, 0) == b'a' * 18000 + bytes(1999) + b'a', n
        os.unlink(path)
        os.close(fd)


def files_are_exact():
    """In a new directory, where the mount acknowledges creates by itself."""
    here, there = limited('files', '--files', '1k')
    os.mkdir(f'{here}/d')
    for n in range(999):
        (os.mkdir, lambda p: os.symlink('x', p), lambda p: os.close(create(p)))[n % 3](f'{here}/d/{n}')
    fails(errno.EDQUOT, create, f'{here}/d/more')
    fails(errno.EDQUOT, os.mkdir, f'{here}/d/more')
    os.fsync(os.open(f'{here}/d', os.O_RDONLY))
    assert len(os.listdir(f'{there}/d')) == 999
    assert (os.statvfs(there).f_files, os.statvfs(there).f_ffree) == (1000, 0)


def borders():
    """All directories are private to the mount, which must not acknowledge such a rename."""
    here, _ = limited('border', '--size', '1M')
    os.mkdir(f'{here}/in')
    os.mkdir(f'{one}/out')
    with open(f'{one}/out/f', 'w') as f:
        f.write('text')
    with open(f'{one}/out/large', 'wb') as f:
        f.write(bytes(2 << 20))
        f.flush()
        fails(errno.EDQUOT, os.rename, f'{one}/out/large', f'{here}/in/large')
        fails(errno.EDQUOT, os.rename, f'{one}/out', f'{here}/in/out')
        f.truncate(0)
    fails(errno.EXDEV, os.link, f'{one}/out/f', f'{here}/in/f')
    os.rename(f'{one}/out/f', f'{here}/in/f')
    os.rename(f'{one}/out', f'{here}/in/out')
    assert open(f'{two}/border/in/f').read() == 'text'
    fails(errno.EDQUOT, os.truncate, f'{two}/border/in/out/large', 2 << 20)


def restore_takes_what_fits():
    here, _ = limited('fits', '--size', '1M')
    os.makedirs(f'{here}/d/below')
    os.truncate(create_closed(f'{here}/d/large'), MIB - 1)
    os.truncate(create_closed(f'{here}/d/below/small'), 1)
    subprocess.run(['rm', '-r', f'{here}/d'], check=True)
    os.truncate(create_closed(f'{here}/newer'), 100)
    done = restore(here)
    assert done.returncode != 0 and 'd/large: it would exceed the quota' in done.stderr, done
    assert os.listdir(f'{here}/d/below') == ['small']


def restored_while_open():
    """Q7: the other mount extends a file that has no name, before the restore and after it."""
    here, there = limited('open', '--size', '1M')
    for name in 'before', 'after':
        tool('quota', 'rm', here)  # or the orphan would count for it
        fd = create(f'{there}/{name}')
        os.unlink(f'{there}/{name}')
        tool('quota', 'set', '--yes', here, '--size', '1M')
        os.write(fd, b'kept')
        os.fsync(fd)
        if name == 'before':
            os.pwrite(fd, b'x', 100 * MIB)
            assert 'would exceed' in restore(f'{here}/{name}').stderr
            os.ftruncate(fd, 4)
        assert (done := restore(f'{here}/{name}')).returncode == 0, done
        fails(errno.EDQUOT, os.pwrite, fd, b'x', 100 * MIB)
        os.pwrite(fd, b'!', 4)
        os.close(fd)
        assert open(f'{here}/{name}').read() == 'kept!'


def no_space_beyond_the_end():
    """Q7: however the mount has come by the file's attributes."""
    def error_of_keep_size(fd):
        failed = ctypes.CDLL(None, use_errno=True).fallocate(fd, 1, ctypes.c_long(0), ctypes.c_long(2 * MIB))
        return ctypes.get_errno() if failed else 0

    os.mkdir(here := f'{one}/space')
    fds = {'older than the quota': create(f'{here}/older')}
    outside = create(f'{one}/no-quota')
    tool('quota', 'set', '--yes', here, '--size', '1M')
    fds['nameless'] = os.open(here, os.O_TMPFILE | os.O_RDWR)
    for name in 'plain', 'renamed', 'removed':
        fds[name] = create(f'{here}/{name}')
    os.rename(f'{here}/renamed', f'{here}/other')
    os.unlink(f'{here}/removed')
    allowed = [name for name, fd in fds.items() if error_of_keep_size(fd) != errno.EOPNOTSUPP]
    assert not allowed, allowed
    assert error_of_keep_size(outside) == 0


def at_one_point():
    """Q1: both mounts write into files that are open since before the quota."""
    os.mkdir(f'{one}/point')
    written, is_set, late = [0, 0], threading.Event(), []

    def write(n, fd):
        try:
            while True:
                was_set = is_set.is_set()
                written[n] += os.write(fd, bytes(1000))
                if was_set:
                    return late.append(n)
                time.sleep(0.001)
        except OSError as e:
            assert e.errno == errno.EDQUOT, e

    fds = [create(f'{mount}/point/{n}') for n, mount in enumerate((one, two))]
    for n, fd in enumerate(fds):
        written[n] += os.write(fd, b'first')
    threads = [threading.Thread(target=write, args=pair) for pair in enumerate(fds)]
    for t in threads:
        t.start()
    tool('quota', 'set', '--yes', f'{one}/point', '--size', '1')
    is_set.set()
    at_once = du(f'{one}/point')[0]
    for t in threads:
        t.join()
    assert not late and at_once == sum(written), (late, at_once, written)
    for fd in fds:
        os.fsync(fd)


def shared_file():
    """Q2: two mounts take a file from each other, map it and extend it, through many pauses."""
    here, there = limited('shared', '--size', '1G')
    os.ftruncate(create(f'{here}/f'), 4096)
    read_end, write_end = os.pipe()
    os.set_blocking(read_end, False)
    children = []
    for n, directory in enumerate((here, there)):
        if (pid := os.fork()) == 0:
            os.close(write_end)
            fd = create(f'{directory}/f')
            page, count = mmap.mmap(fd, 4096), 0
            while True:
                count += 1
                page[8 * n:8 * n + 8] = count.to_bytes(8, 'little')
                os.pwrite(fd, b'x', max(os.fstat(fd).st_size, 4096) + 100)
                try:
                    os.read(read_end, 1)
                    page.flush()
                    os._exit(0 if page[8 * n:8 * n + 8] == count.to_bytes(8, 'little') else 1)
                except BlockingIOError:
                    pass
        children.append(pid)
    for megabytes in range(1000, 970, -1):
        done = subprocess.run([cairn, 'quota', 'set', here, '--size', f'{megabytes}M'], check=True, stderr=subprocess.PIPE)
        assert not done.stderr, done.stderr  # no pause was aborted
    os.close(write_end)
    assert [os.waitpid(pid, 0)[1] for pid in children] == [0, 0]


def stopped_mount(pid):
    """Q3: the second mount has credit and unsent data, and is stopped."""
    here, there = limited('stopped', '--size', '8M')
    # It is started first: a child that closes a file of the stopped mount would hang.
    setter = subprocess.Popen(['sh', '-c', 'read _; exec "$@"', 'sh', cairn, 'quota', 'set', 'cairn:/stopped', '--size', '7M'],
                              stdin=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    free = create(f'{one}/free')
    theirs, ours = create(f'{there}/theirs'), create(f'{here}/ours')
    os.write(theirs, b'kept')
    os.fsync(theirs)
    os.write(theirs, b'unsent')
    os.kill(int(pid), signal.SIGSTOP)
    try:
        setter.stdin.close()
        said = []
        reader = threading.Thread(target=lambda: said.append(setter.stderr.readline()))
        reader.start()
        began = time.monotonic()
        fails(errno.EDQUOT, os.pwrite, ours, b'x', 8 * MIB - 100)  # it fits, but for the credit
        print(f'# a write that needs the credit of the stopped mount waited {time.monotonic() - began:.2f} s')
        longest = 0
        while reader.is_alive():
            began = time.monotonic()
            os.write(free, b'x')
            longest = max(longest, time.monotonic() - began)
            time.sleep(0.001)
        print(f'# the longest other write took {longest:.3f} s')
        assert 'no answer from' in said[0] and two[:40] in said[0], said  # the first phase, which blocks nobody
    finally:
        os.kill(int(pid), signal.SIGCONT)
    assert setter.wait() == 0
    os.fsync(theirs)  # F34: it has returned within its timeout
    assert open(f'{here}/theirs').read() == 'keptunsent'
    assert os.pwrite(ours, b'x', 7 * MIB - 11) == 1


def deep_tree():
    """Q5: the mount acknowledges no deep mkdir by itself, so the limit is exact."""
    os.chdir(one)
    for depth in range(10000):
        try:
            os.mkdir('deep')
        except OSError as e:
            assert e.errno == errno.ENAMETOOLONG and depth == 4096, (e, depth)
            return os.fsync(os.open('.', os.O_RDONLY))
        os.chdir('deep')
    raise AssertionError('no limit')


if __name__ == '__main__':
    cairn, one, two = sys.argv[2:5]
    globals()[sys.argv[1]](*sys.argv[5:])
