"""The steps of t0064 that need more than a shell. usage: calls.py STEP MOUNT SECOND-MOUNT"""
import fcntl, os, struct, sys

step, one, two = sys.argv[1:4]


def moved_on():
    """By rename alone: mv would look at the new name first."""
    for name in 'todo', 'doing', 'done':
        os.makedirs(f'{one}/jobs/{name}')
    for job, known_by in enumerate(('mkdir', 'lookup', 'listing', 'rename')):
        for goal in 'done', 'todo':
            name = f'{job}-{goal}'
            if known_by == 'rename':
                os.mkdir(f'{one}/jobs/new'), os.rename(f'{one}/jobs/new', f'{one}/jobs/todo/{name}')
            else:
                os.makedirs(f'{one if known_by == "mkdir" else two}/jobs/todo/{name}/inner')
            if known_by == 'lookup':
                os.stat(f'{one}/jobs/todo/{name}/inner')
            if known_by == 'listing':
                os.listdir(f'{one}/jobs/todo')
            os.rename(f'{two}/jobs/todo/{name}', f'{two}/jobs/doing/{name}')
            os.rename(f'{one}/jobs/doing/{name}', f'{one}/jobs/{goal}/{name}')
            assert os.path.isdir(f'{two}/jobs/{goal}/{name}')


def moved_while_renaming():
    """The kernel cannot move its entry while any program renames between directories."""
    for name in 'old', 'new', 'a/x', 'b':
        os.makedirs(f'{two}/busy/{name}')
    for i in range(20):
        os.makedirs(f'{two}/busy/old/{i}/inner'), os.stat(f'{one}/busy/old/{i}')
    for i in range(20):
        os.rename(f'{two}/busy/old/{i}', f'{two}/busy/new/{i}')
    if (pid := os.fork()) == 0:
        while True:
            os.rename(f'{one}/busy/a/x', f'{one}/busy/b/x'), os.rename(f'{one}/busy/b/x', f'{one}/busy/a/x')
    try:
        while os.listdir(f'{one}/busy/b') == []:
            pass
        for i in range(20):
            os.stat(f'{one}/busy/new/{i}/inner')
    finally:
        os.kill(pid, 9), os.waitpid(pid, 0)


def lock(fd, command, kind, start=0, length=0):
    return struct.unpack('hhqqi4x', fcntl.fcntl(fd, command, struct.pack('hhqqi4x', kind, 0, start, length, 0)))


def locks_named():
    def asks():
        return lock(asker, fcntl.F_OFD_GETLK, fcntl.F_WRLCK)

    asker = os.open(f'{one}/locked', os.O_CREAT | os.O_RDWR)
    for _ in range(30):
        fd = os.open(f'{one}/locked', os.O_RDWR)
        lock(fd, fcntl.F_OFD_SETLK, fcntl.F_WRLCK), os.close(fd)
        assert asks()[0] == fcntl.F_UNLCK
    for mount, start in (one, 30), (two, 20), (two, 10), (one, 5):
        lock(os.open(f'{mount}/locked', os.O_RDWR), fcntl.F_OFD_SETLK, fcntl.F_RDLCK, start, 1)
        assert asks()[2] == start


globals()[step]()
