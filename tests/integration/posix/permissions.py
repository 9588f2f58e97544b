"""The steps of t0063 that need more than a shell. usage: permissions.py STEP MOUNT SECOND-MOUNT"""
import contextlib, ctypes, errno, os, signal, struct, subprocess, sys, time

import deadline

step, one, two = sys.argv[1:4]
BASE = 100000


def become(uid):
    os.setgroups([]), os.setresgid(uid, uid, uid), os.setresuid(uid, uid, uid)


def start(job):
    """Runs it in a child, whose exit code is its errno."""
    if pid := os.fork():
        return pid
    try:
        job()
        os._exit(0)
    except OSError as e:
        print('#', e, flush=True)
        os._exit(e.errno)
    except BaseException:
        sys.excepthook(*sys.exc_info())
        os._exit(255)


def end(pid):
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def until(condition):
    limit = deadline.after(30)
    while not condition():
        assert time.monotonic() < limit
        time.sleep(.01)


def put(path, uid, mode):
    with open(path, 'w') as f:
        f.write('kept')
    os.chown(path, uid, uid), os.chmod(path, mode)


def namespace():
    """As a container without root on the host unpacks an image and cleans up."""
    os.mkdir(f'{two}/box'), os.chown(f'{two}/box', BASE, BASE)
    os.mkdir(f'{two}/box/tmp'), os.chown(f'{two}/box/tmp', BASE + 1, BASE + 1), os.chmod(f'{two}/box/tmp', 0o1777)
    for name in 'removed', 'moved', 'replaced', 'read':
        put(f'{two}/box/tmp/{name}', BASE + 7, 0o600)
    put(f'{two}/box/tmp/outside', 1001, 0o600)

    def inside():
        assert ctypes.CDLL(None).unshare(0x10000000) == 0  # CLONE_NEWUSER
        os.kill(os.getpid(), signal.SIGSTOP)
        become(0)
        os.chdir(f'{one}/box/tmp')
        assert open('read').read() == 'kept'
        os.unlink('removed'), os.rename('moved', 'replaced')
        os.truncate('read', 2), os.utime('read', (1, 1)), os.setxattr('read', 'user.a', b'1')
        os.mkdir('../home', 0o700), os.chown('../home', 33, 44)
        put('../home/program', 33, 0o6755)
        for refused in lambda: open('outside'), lambda: os.unlink('outside'), lambda: os.chmod('outside', 0o666):
            assert end(start(refused)) in (errno.EACCES, errno.EPERM)

    pid = start(inside)
    os.waitpid(pid, os.WUNTRACED)
    for kind in 'uid', 'gid':
        with open(f'/proc/{pid}/{kind}_map', 'w') as f:
            f.write(f'0 {BASE} 65536')
    os.kill(pid, signal.SIGCONT)
    assert end(pid) == 0
    st = os.stat(f'{two}/box/home/program')
    assert (st.st_uid, st.st_gid, st.st_mode) == (BASE + 33, BASE + 33, 0o106755), st
    assert sorted(os.listdir(f'{two}/box/tmp')) == ['outside', 'read', 'replaced']


def races():
    """L31: the kernel has allowed the call for a name that is free, and another host makes a private file there."""
    def call(name, job):
        os.mkdir(f'{two}/{name}'), os.chmod(f'{two}/{name}', 0o1777)

        def attack():
            become(1002)
            os.chdir(f'{one}/{name}')
            while True:
                with contextlib.suppress(OSError):
                    job()

        pid = start(attack)
        until(lambda: os.readlink(f'/proc/{pid}/cwd').endswith(name))
        try:
            for _ in range(40):
                until(lambda: make(f'{two}/{name}/theirs'))
        finally:
            os.kill(pid, signal.SIGKILL), end(pid)

    def make(path):
        try:
            fd = os.open(path, os.O_CREAT | os.O_EXCL | os.O_RDWR, 0o600)
        except FileExistsError:
            return False
        time.sleep(.02)  # for the call of the other host
        st = os.fstat(fd)
        assert (st.st_nlink, st.st_size) == (1, 0), f'{path}: {st}'
        os.close(fd), os.unlink(path)
        return True

    def write():
        fd = os.open('theirs', os.O_CREAT | os.O_WRONLY | os.O_APPEND, 0o600)
        os.write(fd, b'x'), os.close(fd), os.unlink('theirs')

    def replace():
        open('mine', 'w').close(), os.rename('mine', 'theirs'), os.unlink('theirs')

    call('created', write)
    call('renamed', replace)


def owners():
    """L33: for a call on a descriptor the kernel goes by the owner and group that it saw last, however long ago."""
    acl = struct.pack('<I', 2) + b''.join(struct.pack('<HHi', tag, 7, -1) for tag in (1, 4, 32))  # owner, group, others
    calls = [lambda fd: os.chmod(fd, 0o6777), lambda fd: os.chown(fd, os.getuid(), os.getgid()), lambda fd: os.utime(fd, (1, 1)),
             lambda fd: os.setxattr(fd, 'system.posix_acl_access', acl)]

    def late(name, owner, call, has_namespace):
        def attack():
            become(1002)
            fd = os.open(f'{one}/{name}', os.O_PATH)
            if has_namespace:  # any user has all capabilities there
                libc = ctypes.CDLL(None)
                assert libc.prctl(4, 1) == 0 and libc.unshare(0x10000000) == 0  # PR_SET_DUMPABLE, CLONE_NEWUSER
                for file, text in ('setgroups', 'deny'), ('uid_map', '0 1002 1'), ('gid_map', '0 1002 1'):
                    os.write(os.open(f'/proc/self/{file}', os.O_WRONLY), text.encode())
            os.kill(os.getpid(), signal.SIGSTOP)
            call(f'/proc/self/fd/{fd}')

        put(f'{two}/{name}', 1002, 0o755)
        pid = start(attack)
        os.waitpid(pid, os.WUNTRACED)
        os.chown(f'{two}/{name}', owner, 0)
        os.kill(pid, signal.SIGCONT)
        return end(pid), os.stat(f'{two}/{name}')

    for has_namespace in False, True:
        for number, call in enumerate(calls):
            code, st = late(f'taken-{number}-{has_namespace}', 0, call, has_namespace)
            assert (code, st.st_uid, st.st_mode) == (errno.EPERM, 0, 0o100755), (number, code, st)
        _, st = late(f'regrouped-{has_namespace}', 1002, lambda fd: os.chmod(fd, 0o2755), has_namespace)
        assert (st.st_gid, st.st_mode) == (0, 0o100755), st


def acl():
    """L32: a descriptor keeps the inode in the kernel, which then finds it by another name."""
    def read(name):
        return end(start(lambda: (become(1002), open(f'{one}/{name}'))))

    for way in 'looked-up', 'listed':
        os.mkdir(f'{two}/{way}')
        put(f'{two}/{way}/old', 0, 0o640)
        subprocess.run(['setfacl', '-m', 'u:1002:r', f'{two}/{way}/old'], check=True)
        os.open(f'{one}/{way}/old', os.O_PATH)
        assert end(start(lambda: (become(1002), os._exit(not os.access(f'{one}/{way}/old', os.R_OK))))) == 0
        os.removexattr(f'{two}/{way}/old', 'system.posix_acl_access')
        os.rename(f'{two}/{way}/old', f'{two}/{way}/new')
    time.sleep(14)  # ATTR_BACKOFF_MS and ATTR_PAUSE_MS: until the kernel may keep attributes again
    assert read('looked-up/new') == errno.EACCES
    assert end(start(lambda: (become(1002), os.listdir(f'{one}/listed'), open(f'{one}/listed/new')))) == errno.EACCES


globals()[step]()
