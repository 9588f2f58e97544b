"""What programs see of a snapshot: the steps of t0175 and t0178."""
import fcntl, mmap, os, stat, sys

from cluster import wait_for
from frozen import BLOCK, FIRST, MIB, MOUNTS, SECOND, copies_of, drop, error_of, opened, put, read, run_step, stored, take, write


def change_all(top):
    """Every file gets other bytes, and everything gets other attributes and another name."""
    sys.setrecursionlimit(20000)
    for directory, directories, files in os.walk(top, topdown=False):
        for number, name in enumerate(files + directories):
            path = f'{directory}/{name}'
            status = os.lstat(path)
            if stat.S_ISREG(status.st_mode):
                with opened(path, os.O_RDWR) as fd:
                    if number % 3 == 2:
                        os.ftruncate(fd, status.st_size // 2)
                    write(fd, b'changed', status.st_size if number % 3 else 0)
            if stat.S_ISREG(status.st_mode) or stat.S_ISDIR(status.st_mode):
                for key in os.listxattr(path):
                    os.removexattr(path, key)
                os.setxattr(path, 'user.changed', b'yes')
                os.chmod(path, 0o700)
            os.chown(path, 7, 7, follow_symlinks=False)
            os.utime(path, (1, 1), follow_symlinks=False)
            os.rename(path, f'{directory}/{number}')


def refuses_changes():
    os.makedirs(f'{FIRST}/fixed/dir')
    live, top = f'{FIRST}/fixed/file', f'{FIRST}/fixed/.snap/s'
    file, new = f'{top}/file', f'{top}/new'
    put(live, b'old')
    os.setxattr(live, 'user.a', b'old')
    take('fixed', 's')
    changes = {
        'open to write': lambda: os.open(file, os.O_WRONLY),
        'open to read and write': lambda: os.open(file, os.O_RDWR),
        'open to truncate': lambda: os.open(file, os.O_RDONLY | os.O_TRUNC),
        'truncate': lambda: os.truncate(file, 0),
        'chmod': lambda: os.chmod(file, 0o600),
        'chown': lambda: os.chown(file, 1, 1),
        'utime': lambda: os.utime(file),
        'setxattr': lambda: os.setxattr(file, 'user.a', b'new'),
        'removexattr': lambda: os.removexattr(file, 'user.a'),
        'create': lambda: os.open(new, os.O_CREAT),
        'mkdir': lambda: os.mkdir(new),
        'mkfifo': lambda: os.mkfifo(new),
        'symlink': lambda: os.symlink('x', new),
        'link': lambda: os.link(file, new),
        'unlink': lambda: os.unlink(file),
        'rmdir': lambda: os.rmdir(f'{top}/dir'),
        'rename': lambda: os.rename(file, new),
        'mkdir in .snap': lambda: os.mkdir(f'{top}2'),
        'rmdir in .snap': lambda: os.rmdir(top),
        'rename in .snap': lambda: os.rename(top, f'{top}2'),
        'utime of .snap': lambda: os.utime(os.path.dirname(top)),
    }
    wrong = {name: error for name, change in changes.items() if (error := error_of(change)) != 'EROFS'}
    assert not wrong, wrong
    for call in os.link, os.rename:
        for paths in (live, new), (file, f'{live}2'):
            assert error_of(lambda: call(*paths)) in ('EROFS', 'EXDEV'), (call, paths)
    assert stored('fixed/.snap/s/file') == stored('fixed/file') == os.getxattr(file, 'user.a') == b'old'
    assert sorted(os.listdir(top)) == sorted(os.listdir(f'{SECOND}/fixed')) == ['dir', 'file']
    assert os.stat(file).st_ino != os.stat(live).st_ino


def locks_work():
    path = f'{FIRST}/fixed/.snap/s/file'
    with opened(f'{FIRST}/fixed/file') as live, opened(path, os.O_RDONLY) as one, opened(path, os.O_RDONLY) as other:
        fcntl.flock(live, fcntl.LOCK_EX)
        fcntl.lockf(live, fcntl.LOCK_EX)
        fcntl.lockf(one, fcntl.LOCK_SH | fcntl.LOCK_NB)
        fcntl.flock(one, fcntl.LOCK_EX | fcntl.LOCK_NB)
        assert error_of(lambda: fcntl.flock(other, fcntl.LOCK_SH | fcntl.LOCK_NB)) == 'EAGAIN'
        fcntl.flock(one, fcntl.LOCK_UN)
        fcntl.flock(other, fcntl.LOCK_SH | fcntl.LOCK_NB)
        os.fsync(one)
        with mmap.mmap(one, 0, prot=mmap.PROT_READ) as mapping:
            assert mapping[:] == b'old'


def removed_while_open():
    """The file is first written when its snapshot is gone. Then another snapshot takes the name."""
    def reads_nothing_newer():
        for fd in fds:
            seen = []
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            error = error_of(lambda: seen.append(os.pread(fd, BLOCK, MIB)))
            assert error in ('ESTALE', 'EIO', 'ENOENT') or seen == [old[MIB:MIB + BLOCK]], error

    os.mkdir(f'{FIRST}/removed')
    old = put(f'{FIRST}/removed/file', os.urandom(2 * MIB))
    copies = copies_of(f'{FIRST}/removed/file')
    take('removed', 's')
    fds = [os.open(f'{mount}/removed/.snap/s/file', os.O_RDONLY) for mount in MOUNTS]
    assert os.pread(fds[0], 9, 0) == old[:9]
    drop('removed', 's')
    new = put(f'{FIRST}/removed/file', os.urandom(2 * MIB))
    reads_nothing_newer()
    assert wait_for(60, lambda: not any(map(os.path.exists, copies)))
    take('removed', 's')
    assert all(read(f'{mount}/removed/.snap/s/file') == new for mount in MOUNTS)
    reads_nothing_newer()


run_step(globals())
