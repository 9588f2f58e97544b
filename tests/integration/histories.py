"""Three mounts of one cluster are one file system while leaders, chunkservers and mounts are killed, and mounts stand still.

usage: histories.py CAIRN CLUSTER SECONDS SEED MOUNT...

Each worker has a folder of its own. It writes, appends, cuts, renames, links and removes through any mount, reads through any
other, and knows what must be there. What was not synced when its mount was lost may be gone: then the file has to be a mixture
of what it was since then. Nothing else is lost, torn or old, and no call waits for a minute.
"""
import errno
import os
import random
import signal
import subprocess
import sys
import threading
import time

WORKERS = 4
FILES = 6
MOST = 50000  # bytes of a file
WAIT_MOST = 60
LONG_STOP = 3  # a mount that is stopped for longer may lose its session


class Mount:
    def __init__(self, path):
        self.path, self.lives, self.is_up = path, 0, True


class File:
    """`olds`: what it was since all of it was at the servers; `by`: the mounts that have changed it since, and in which life;
    `unsynced`: the same since the last fsync of each."""

    def __init__(self):
        self.data, self.olds, self.by, self.unsynced = b"", [], set(), set()

    def settled(self):
        self.olds, self.by = [], set()

    def is_doubtful(self):
        return any(mount.lives != lives for mount, lives in self.by)

    def change(self, mount, lives, how, call):
        """Another mount writes out what it has before this one may change it, or is lost before that."""
        before, is_new = self.data, any(mount is not other for other, _ in self.by)
        self.olds = self.olds + [before] + [how(old) for old in self.olds if is_new]
        self.data = how(before)
        self.by.add((mount, lives))
        self.unsynced.add((mount, lives))
        call()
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
        self.chance, self.mounts, self.folder = random.Random(seed * 100 + number), mounts, f"w{seed}.{number}"
        self.files, self.open, self.steps, self.since, self.step, self.faults = {}, {}, 0, 0, "", None
        self.names = threading.Lock()  # held while names change: no mount is killed then
        os.mkdir(f"{mounts[0].path}/{self.folder}")

    def path(self, mount, name):
        return f"{mount.path}/{self.folder}/{name}"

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

    def expect(self, file, got, reader):
        if got != file.data:
            if not file.is_doubtful() or not file.is_mixture(got):
                at = next((at for at in range(min(len(got), len(file.data))) if got[at] != file.data[at]), "end")
                raise AssertionError(f"{len(got)} bytes, wanted {len(file.data)}; another one at {at}; {len(file.olds)} older "
                                     f"ones, doubtful {file.is_doubtful()}")
            file.data = got
            file.settled()
        elif file.is_doubtful() or any(mount is not reader for mount, _ in file.by):
            file.settled()

    def whole(self, mount, name):
        """When the mount is killed in the middle, a read ends there."""
        fd, lives = self.fd(mount, name, os.O_RDONLY), mount.lives
        got = os.pread(fd, 2 * MOST, 0)
        if mount.lives != lives:
            raise OSError("its mount was lost")
        return got

    def change_contents(self, mount, name):
        file, lives = self.files[name], mount.lives
        if file.is_doubtful():
            self.expect(file, self.whole(mount, name), mount)
        if len(file.olds) > 20:
            self.sync(mount, name)
        size = self.chance.randrange(1, 9000)
        piece, at = bytes([self.chance.randrange(1, 256)]) * size, self.chance.randrange(MOST - size)
        how = self.chance.choice(["write", "append", "cut"] if len(file.data) < MOST else ["write", "cut"])
        if how == "append":
            fd = self.fd(mount, name, os.O_WRONLY | os.O_APPEND)
            file.change(mount, lives, lambda old: old + piece, lambda: whole(os.write(fd, piece), size))
        elif how == "write":
            fd = self.fd(mount, name, os.O_RDWR)
            file.change(mount, lives, lambda old: old[:at].ljust(at, b"\0") + piece + old[at + size:],
                        lambda: whole(os.pwrite(fd, piece, at), size))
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
            self.expect(file, self.whole(mount, name), mount)

    def sync(self, mount, name):
        """What a mount has lost with its session is told once, also through a descriptor that was opened since."""
        file, lives = self.files[name], mount.lives
        fd, own = self.fd(mount, name, os.O_RDWR), {(by, life) for by, life in file.unsynced if by is mount}
        try:
            os.fsync(fd)
        except OSError as error:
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
            time.sleep(0.001)
            return
        self.step, self.since = f"{call.__name__} {self.folder}/{name} by {mount.path}", time.monotonic()
        try:
            call(mount, name)
        except OSError as error:
            if mount.lives == lives:
                raise AssertionError(str(error)) from error
        self.steps += 1
        self.since = 0

    def run(self):
        try:
            while not over.is_set() or self.faults.is_alive():
                self.run_step()
            for name, file in self.files.items():
                for mount in self.mounts:
                    self.step, self.since = f"last look at {self.folder}/{name} by {mount.path}", time.monotonic()
                    self.expect(file, self.whole(mount, name), mount)
            self.since = 0
        except (AssertionError, OSError) as error:
            stop(f"{self.step}, step {self.steps}: {error}")


def whole(got, wanted):
    """A write ends in the middle when its mount is killed, and only then."""
    if got != wanted:
        raise OSError(f"wrote {got} of {wanted}")


def stop(why):
    print(f"# {why}", flush=True)
    os._exit(1)


def call(*args):
    done = subprocess.run(args, capture_output=True, text=True, timeout=90, check=False)
    if done.returncode != 0:
        stop(f"{args}: {done.stdout} {done.stderr}")


class Faults(threading.Thread):
    def __init__(self, cairn, cluster, seed, mounts, workers):
        super().__init__(daemon=True)
        self.cairn, self.cluster, self.chance, self.mounts, self.workers = cairn, cluster, random.Random(seed), mounts, workers

    def lose(self, mount, is_lost, number):
        """No name is being changed when it happens."""
        pid = int(subprocess.run(["pgrep", "-f", f"^cairn-mount .*{mount.path}$"], capture_output=True, check=True).stdout)
        for worker in self.workers:
            worker.names.acquire()
        mount.is_up, mount.lives = False, mount.lives + is_lost
        os.kill(pid, number)
        for worker in self.workers:
            worker.names.release()
        return pid

    def server(self, which):
        call(self.cairn, "dev", "kill", "--dir", self.cluster, which)
        time.sleep(self.chance.random())
        call(self.cairn, "dev", "start", "--dir", self.cluster, "all")

    def kill(self, mount):
        self.lose(mount, True, signal.SIGKILL)
        time.sleep(self.chance.random())
        call("umount", "-l", mount.path)
        call(self.cairn, "mount", self.cluster, mount.path)
        self.wake(mount)

    def stand_still(self, mount):
        seconds = self.chance.choice([0.1, 1, 8])
        pid = self.lose(mount, seconds > LONG_STOP, signal.SIGSTOP)
        time.sleep(seconds)
        os.kill(pid, signal.SIGCONT)
        self.wake(mount)

    def wake(self, mount):
        """Programs that have files open see old pages until its process has run again."""
        os.mkdir(f"{mount.path}/awake")
        os.rmdir(f"{mount.path}/awake")
        mount.is_up = True

    def run(self):
        while not over.is_set():
            time.sleep(3 + 3 * self.chance.random())
            what, mount = self.chance.choice(["leader", "c1", "c2", "kill", "stop", "stop"]), self.chance.choice(self.mounts)
            print(f"# {time.monotonic():.1f} {what} {mount.path if what in ('kill', 'stop') else ''}", flush=True)
            if what == "kill":
                self.kill(mount)
            elif what == "stop":
                self.stand_still(mount)
            else:
                self.server(what)


over = threading.Event()


def main():
    cairn, cluster, seconds, seed = sys.argv[1:5]
    mounts = [Mount(path) for path in sys.argv[5:]]
    workers = [Worker(number, int(seed), mounts) for number in range(WORKERS)]
    faults = Faults(cairn, cluster, int(seed), mounts, workers)
    for worker in workers:
        worker.faults = faults
    end = time.monotonic() + float(seconds)
    for thread in workers + [faults]:
        thread.start()
    while any(thread.is_alive() for thread in workers + [faults]):
        if time.monotonic() > end:
            over.set()
        for worker in workers:
            if worker.since and time.monotonic() - worker.since > WAIT_MOST:
                stop(f"waits for {WAIT_MOST} s: {worker.step}")
        time.sleep(0.1)
    print(f"# seed {seed}: {[worker.steps for worker in workers]} steps")


main()
