"""Three mounts of one cluster are one file system while leaders, chunkservers and mounts are killed, and mounts stand still.

usage: histories.py CAIRN CLUSTER SEED MOUNT...

Each worker has a directory of its own. It writes, appends, truncates, renames, links and removes through any mount, reads through any
other, and knows what must be there. It uses plain calls, O_DIRECT, mappings with msync, sendfile and copy_file_range, and gets
signals with SA_RESTART all the time. What was not synced when its mount was killed may be gone: then the file has to be a mixture
of what it was since then. A mount that stood still sends its writes again. If they are still missing after its fsync, a write or
an fsync must have failed.
Nothing else is lost, torn or old, and no call waits for a minute.
"""
import collections
import contextlib
import ctypes
import errno
import fcntl
import mmap
import os
import random
import re
import signal
import subprocess
import sys
import threading
import time
import traceback

import deadline

WORKERS = 4
FILES = 6
MOST = 50000  # bytes of a file
WAIT_MOST = 60
LONG_STOP = 3  # a mount that is stopped for longer may lose its session
FAULTS = 5  # in one history
PAUSES = [0.1, 1, 8, 8, 20, 40]  # seconds
SHORT_SEEDS = 2  # these have no pause of more than 8 s
MS_SYNC = 4

# Calls through ctypes let the other threads run. Python's own mmap would hold all of them while a mount stands still.
libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = ctypes.c_ssize_t


def c_call(name, *args):
    result = getattr(libc, name)(*map(ctypes.c_long, args))
    if result == -1:
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")
    return result


@contextlib.contextmanager
def closing(fd):
    try:
        yield fd
    finally:
        os.close(fd)


@contextlib.contextmanager
def mapping(fd, size, protection):
    """Its address, and a file in memory. System calls copy between the two: they fail where a program would get SIGBUS."""
    with closing(os.memfd_create("copy")) as memory:
        address = c_call("mmap", 0, size, protection, mmap.MAP_SHARED, fd, 0)
        try:
            yield address, memory
        finally:
            c_call("munmap", address, size)


def transfer(how, source, target, at):
    """All of `source` to that place of `target`, by sendfile or copy_file_range. A signal may end a call early."""
    count = 0
    os.lseek(target, at, os.SEEK_SET)
    while moved := (os.sendfile(target, source, count, 2 * MOST) if how == "sendfile" else
                    os.copy_file_range(source, target, 2 * MOST, count)):
        count += moved
    return count


def scratch(how, mount):
    """copy_file_range stays within one file system."""
    return closing(os.memfd_create("scratch") if how == "sendfile" else os.open(mount.path, os.O_TMPFILE | os.O_RDWR))


def write_by(how, mount, fd, piece, at):
    if how in ("write", "direct"):
        return os.pwrite(fd, piece, at)
    with scratch(how, mount) as source:
        os.write(source, piece)
        return transfer(how, source, fd, at)


def store(fd, piece, at):
    """Through a mapping, as far as the file goes. The read to the end makes the kernel ask for the size."""
    size = os.fstat(fd).st_size
    count = min(len(piece), size - at)
    if count <= 0:
        return
    with mapping(fd, size, mmap.PROT_READ | mmap.PROT_WRITE) as (address, memory):
        os.write(memory, piece)
        whole(c_call("pread", memory, address + at, count, 0), count)
        os.pread(fd, 2 * MOST, 0)
        c_call("msync", address, size, MS_SYNC)


def read_by(how, mount, fd, locks):
    """Mappings and transfers go by the size that the kernel has heard with fstat, or with a lock."""
    if how in ("read", "direct"):
        return os.pread(fd, 2 * MOST, 0)
    if how == "map":
        size = os.fstat(fd).st_size
        with mapping(fd, max(size, 1), mmap.PROT_READ) as (address, memory):
            whole(c_call("write", memory, address, size), size)
            return os.pread(memory, size, 0)
    with scratch(how, mount) as target:
        if locks:
            with mount.locking:
                try:
                    fcntl.flock(fd, fcntl.LOCK_SH)
                finally:
                    fcntl.flock(fd, fcntl.LOCK_UN)
        else:
            os.fstat(fd)
        transfer(how, fd, target, 0)
        return os.pread(target, 2 * MOST, 0)


class Mount:
    def __init__(self, path):
        self.path, self.lives, self.is_up = path, 0, True
        self.born = 0  # the life in which its process began
        self.locking = threading.Lock()  # held with a flock: if that is lost, this whole process can change nothing


class File:
    """`olds`: what it was since all of it was at the servers; `by`: the mounts that have changed it since, and in which life;
    `unsynced`: the same since the last fsync of each. `was_told`: a change or an fsync has failed since."""

    def __init__(self):
        self.data, self.olds, self.by, self.unsynced = b"", [], set(), set()
        self.was_told = False
        self.last_steps = collections.deque(maxlen=8)

    def settled(self):
        self.olds, self.by, self.was_told = [], set(), False

    def is_doubtful(self):
        return any(mount.lives != lives for mount, lives in self.by)

    def change(self, mount, lives, how, call):
        """Another mount writes out what it has before this one may change it, or is lost before that."""
        before, is_new = self.data, any(mount is not other for other, _ in self.by)
        self.olds = self.olds + [before] + [how(old) for old in self.olds if is_new]
        self.data = how(before)
        self.by.add((mount, lives))
        self.unsynced.add((mount, lives))
        try:
            call()
        except OSError:
            self.was_told = True
            raise
        if is_new and not self.is_doubtful():
            self.olds, self.by = [before], {(mount, lives)}

    def is_mixture(self, got):
        versions = self.olds + [self.data]
        if not min(map(len, versions)) <= len(got) <= max(map(len, versions)):
            return False
        return all(any(version[at:at + 1] == got[at:at + 1] for version in versions) for at in range(len(got)))


class Worker(threading.Thread):
    def __init__(self, number, seed, mounts):
        super().__init__(daemon=True)
        self.chance, self.mounts, self.directory = random.Random(seed * 100 + number), mounts, f"w{seed}.{number}"
        self.files, self.open, self.steps, self.since, self.step, self.faults = {}, {}, 0, 0, "", None
        self.names = threading.Lock()  # held while names change: no mount is killed then
        self.losses = collections.Counter()
        self.awake = threading.Lock()  # held during a step
        os.mkdir(f"{mounts[0].path}/{self.directory}")

    def path(self, mount, name):
        return f"{mount.path}/{self.directory}/{name}"

    def fd(self, mount, name, flags):
        """Open for as long as it lives, or until chance closes it."""
        key = mount, self.files[name], flags
        fd, lives = self.open.get(key, (None, None))
        if fd is not None and lives != mount.lives:
            self.close(key)
            fd = None
        if fd is None:
            lives = mount.lives
            fd = os.open(self.path(mount, name), flags)
            self.open[key] = fd, lives
        return fd

    def close(self, key):
        fd, lives = self.open.pop(key)
        try:
            os.close(fd)
        except OSError:
            if lives == key[0].lives:
                raise

    def forget(self, file):
        for key in [key for key in self.open if key[1] is file]:
            self.close(key)

    def await_resends(self, name):
        """Each mount that stood still syncs the file. It has then sent its writes again, or reported their loss."""
        for mount, lives in self.files[name].by:
            while lives != mount.lives and lives >= mount.born:
                self.await_mount(mount)
                now = mount.lives
                with contextlib.suppress(OSError):
                    self.sync(mount, name)
                if mount.lives == now:
                    break

    def await_mount(self, mount):
        while not mount.is_up:
            self.since = time.monotonic()
            time.sleep(0.01)

    def evidence(self, name, got, reader):
        """A second read tells whether the reader's page cache, its mount or the cluster is wrong."""
        file = self.files[name]
        again = {how: runs(os.pread(self.fd(reader, name, os.O_RDONLY | direct(how)), 2 * MOST, 0)) for how in ("read", "direct")}
        return "\n".join([f"doubtful {file.is_doubtful()}", f"got    {runs(got)}", f"wanted {runs(file.data)}", f"again  {again}",
                          *file.last_steps])

    def expect(self, name, got, reader):
        file = self.files[name]
        if got != file.data and file.is_doubtful() and file.is_mixture(got):
            self.await_resends(name)
            self.await_mount(reader)
            got = self.whole(reader, name)
        if got != file.data:
            if not file.is_doubtful() or not file.is_mixture(got):
                raise AssertionError(self.evidence(name, got, reader))
            was_killed = any(lives < mount.born for mount, lives in file.by)
            if not file.was_told and not was_killed:
                raise AssertionError(f"{len(got)} bytes, wanted {len(file.data)}: something is lost, and no call has said so")
            self.losses["killed" if was_killed else "told"] += 1
            file.data = got
            file.settled()
        elif file.is_doubtful() or any(mount is not reader for mount, _ in file.by):
            file.settled()

    def whole(self, mount, name):
        """When the mount is killed in the middle, a read ends there."""
        how, lives = self.chance.choice(["read", "read", "direct", "map", "sendfile", "copy_file_range"]), mount.lives
        self.step += f", reads by {how}"
        if not mount.is_up:
            raise OSError("its mount is lost")
        got = read_by(how, mount, self.fd(mount, name, os.O_RDONLY | direct(how)), self.chance.randrange(2))
        if mount.lives != lives:
            raise OSError("its mount was lost")
        return got

    def change_contents(self, mount, name):
        file, lives = self.files[name], mount.lives
        if file.is_doubtful():
            self.expect(name, self.whole(mount, name), mount)
        if len(file.olds) > 20:
            self.sync(mount, name)
        size = self.chance.randrange(1, 9000)
        piece, at = bytes([self.chance.randrange(1, 256)]) * size, self.chance.randrange(MOST - size)
        how = self.chance.choice(["write", "direct", "map", "sendfile", "copy_file_range", "cut", "cut"] +
                                 ["append"] * 2 * (len(file.data) < MOST))
        self.step += f", changes by {how}"
        if how == "append":
            fd = self.fd(mount, name, os.O_WRONLY | os.O_APPEND)
            file.change(mount, lives, lambda old: old + piece, lambda: whole(os.write(fd, piece), size))
        elif how == "map":
            if any(by is mount and life != lives for by, life in file.unsynced):
                self.sync(mount, name)  # or msync would tell of an old loss
            at = self.chance.choice([at, max(0, len(file.data) - size)])
            fd = self.fd(mount, name, os.O_RDWR)
            file.change(mount, lives, lambda old: (old[:at] + piece + old[at + size:])[:len(old)] if at < len(old) else old,
                        lambda: store(fd, piece, at))
        elif how != "cut":
            fd = self.fd(mount, name, os.O_RDWR | direct(how))
            file.change(mount, lives, lambda old: old[:at].ljust(at, b"\0") + piece + old[at + size:],
                        lambda: whole(write_by(how, mount, fd, piece, at), size))
        else:
            path = self.path(mount, name)
            file.change(mount, lives, lambda old: old[:at].ljust(at, b"\0"), lambda: os.truncate(path, at))

    def look(self, mount, name):
        file = self.files[name]
        if self.chance.randrange(3) == 0 and not file.is_doubtful():
            size = os.lseek(self.fd(mount, name, os.O_RDONLY), 0, os.SEEK_END)
            if size != len(file.data) and not file.is_doubtful():
                raise AssertionError(f"size {size}, wanted {len(file.data)}")
        else:
            self.expect(name, self.whole(mount, name), mount)

    def sync(self, mount, name):
        """What a mount has lost with its session is told once, also through a descriptor that was opened since."""
        file, lives = self.files[name], mount.lives
        fd, own = self.fd(mount, name, os.O_RDWR), {(by, life) for by, life in file.unsynced if by is mount}
        try:
            os.fsync(fd)
        except OSError as error:
            file.was_told = True
            if error.errno != errno.EIO or own <= {(mount, lives)}:
                raise
            os.fsync(fd)
        file.unsynced -= own
        if file.by == {(mount, lives)} and not file.is_doubtful():
            file.settled()

    def change_names(self, mount, name):
        other = f"f{self.chance.randrange(FILES)}"
        with self.names:
            if not mount.is_up or self.files[name] is self.files.get(other):
                return
            gone = self.files.get(other)
            if self.chance.randrange(3) == 0 and gone is None:
                os.link(self.path(mount, name), self.path(mount, other))
                self.files[other] = self.files[name]
            else:
                os.rename(self.path(mount, name), self.path(mount, other))
                self.files[other] = self.files.pop(name)
        if gone and gone not in self.files.values():
            self.forget(gone)

    def make(self, mount, name):
        with self.names:
            if mount.is_up:
                os.close(os.open(self.path(mount, name), os.O_CREAT | os.O_EXCL | os.O_WRONLY))
                self.files[name] = File()

    def run_step(self):
        mount, name = self.chance.choice(self.mounts), f"f{self.chance.randrange(FILES)}"
        call = self.chance.choice([self.change_contents] * 4 + [self.look] * 4 + [self.sync, self.change_names])
        call = call if name in self.files else self.make
        lives = mount.lives
        if not mount.is_up:
            return
        self.step, self.since = f"{call.__name__} {self.directory}/{name} by {mount.path}", time.monotonic()
        try:
            call(mount, name)
        except OSError as error:
            if mount.lives == lives:
                raise AssertionError(str(error)) from error
        if name in self.files:
            self.files[name].last_steps.append(f"{self.since:.3f} {self.step}: {runs(self.files[name].data)}")
        self.steps += 1
        self.since = 0

    def run(self):
        try:
            while self.faults.is_alive():
                with self.awake:
                    self.run_step()
                time.sleep(0.001)
            for name in self.files:
                for mount in self.mounts:
                    self.step, self.since = f"last look at {self.directory}/{name} by {mount.path}", time.monotonic()
                    self.expect(name, self.whole(mount, name), mount)
            self.since = 0
        except (AssertionError, OSError) as error:
            stop(f"{self.step}, step {self.steps}: {error}")


def runs(data):
    """As "count*byte ..."."""
    return " ".join(f"{len(run[0])}*{run[1][0]}" for run in re.finditer(rb"(.)\1*", data, re.S))


def direct(how):
    return os.O_DIRECT if how == "direct" else 0


def whole(got, wanted):
    """A write ends in the middle when its mount is killed, and only then."""
    if got != wanted:
        raise OSError(f"copied {got} of {wanted}")


def stop(why):
    print(f"# {why}", flush=True)
    os._exit(1)


def call(*args):
    done = subprocess.run(args, capture_output=True, text=True, timeout=deadline.patiently(90), check=False)
    if done.returncode != 0:
        stop(f"{args}: {done.stdout} {done.stderr}")


def pid_of(mount):
    return int(subprocess.run(["pgrep", "-f", f"^cairn-mount .*{mount.path}$"], capture_output=True, check=True).stdout)


class Faults(threading.Thread):
    def __init__(self, cairn, cluster, seed, mounts, workers):
        super().__init__(daemon=True)
        self.cairn, self.cluster, self.chance, self.mounts, self.workers = cairn, cluster, random.Random(seed), mounts, workers
        self.pauses = [seconds for seconds in PAUSES if seconds <= 8 or seed > SHORT_SEEDS]

    def lose(self, mount, pid, is_lost, number):
        """No name is being changed when it happens."""
        for worker in self.workers:
            worker.names.acquire()
        mount.is_up, mount.lives = False, mount.lives + is_lost
        if number == signal.SIGKILL:
            mount.born = mount.lives
        os.kill(pid, number)
        for worker in self.workers:
            worker.names.release()

    def server(self, which):
        call(self.cairn, "dev", "kill", "--dir", self.cluster, which)
        time.sleep(self.chance.random())
        call(self.cairn, "dev", "start", "--dir", self.cluster, "all")

    def kill(self, mount):
        subprocess.run(["pkill", "-15", "-f", f"^cairn-supervise {mount.path}$"])  # the whole host dies; `dev up` mounts without a watcher
        self.lose(mount, pid_of(mount), True, signal.SIGKILL)
        time.sleep(self.chance.random())
        call("umount", "-l", mount.path)
        call(self.cairn, "mount", self.cluster, mount.path)
        self.wake(mount)

    def stand_still(self, mount, seconds):
        """Another process ends the pause: a worker that waits in munmap can hold up all threads of this one."""
        pid = pid_of(mount)
        with subprocess.Popen(["sh", "-c", f"read _; sleep {seconds}; kill -CONT {pid}"], stdin=subprocess.PIPE):
            self.lose(mount, pid, seconds > LONG_STOP, signal.SIGSTOP)
        self.wake(mount)

    def sleep(self, mount, seconds):
        """All workers rest meanwhile. So the mount is in nobody's way, and goes on in its old session."""
        with contextlib.ExitStack() as resting:
            for worker in self.workers:
                resting.enter_context(worker.awake)
            self.stand_still(mount, seconds)

    def wake(self, mount):
        """Programs that have files open see old pages until its process has run again."""
        try:
            os.chmod(mount.path, 0o755)
        except OSError as error:  # a change that meets the loss of the session has an unknown outcome
            if error.errno != errno.EIO:
                raise
        with mount.locking:
            os.mkdir(f"{mount.path}/awake")
            os.rmdir(f"{mount.path}/awake")
        mount.is_up = True

    def run(self):
        for _ in range(FAULTS):
            time.sleep(1 + 3 * self.chance.random())
            what = self.chance.choice(["leader", "c1", "c2", "kill", "stop", "stop", "sleep"])
            mount, seconds = self.chance.choice(self.mounts), self.chance.choice(self.pauses)
            details = {"kill": mount.path, "stop": f"{mount.path} {seconds} s", "sleep": f"{mount.path} {seconds} s"}
            print(f"# {time.monotonic():.1f} {what} {details.get(what, '')}", flush=True)
            if what == "kill":
                self.kill(mount)
            elif what == "stop":
                self.stand_still(mount, seconds)
            elif what == "sleep":
                self.sleep(mount, seconds)
            else:
                self.server(what)


def main():
    cairn, cluster, seed = sys.argv[1:4]
    mounts = [Mount(path) for path in sys.argv[4:]]
    workers = [Worker(number, int(seed), mounts) for number in range(WORKERS)]
    faults = Faults(cairn, cluster, int(seed), mounts, workers)
    for worker in workers:
        worker.faults = faults
    threading.excepthook = lambda failure: stop("".join(traceback.format_exception(*failure[:3])))
    signal.signal(signal.SIGUSR1, lambda *_: None)
    signal.siginterrupt(signal.SIGUSR1, False)
    for thread in [faults] + workers:
        thread.start()
    while any(thread.is_alive() for thread in workers + [faults]):
        for worker in workers:
            libc.tgkill(os.getpid(), worker.native_id, signal.SIGUSR1)
            if (since := worker.since) and time.monotonic() - since > WAIT_MOST:
                stop(f"waits for {WAIT_MOST} s: {worker.step}")
        time.sleep(0.02)
    losses = sum((worker.losses for worker in workers), collections.Counter())
    print(f"# seed {seed}: {sum(worker.steps for worker in workers)} steps; files that lost unsynced changes: "
          f"{losses['killed']} with a killed mount, {losses['told']} with an error")


main()
