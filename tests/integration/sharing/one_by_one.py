"""Random histories: three mounts use the same few files, one call after the other, and each answer is compared with a model.
Meanwhile leaders, chunkservers and mounts are killed, and mounts stand still.

usage: one_by_one.py CAIRN CLUSTER COUNT [SEED] MOUNT...    prints the seed of each; SEED repeats the calls of one, not its timing

What a mount has written since the last fsync or close may be lost with it, in part too. Nothing else may.
"""
import errno
import fcntl
import json
import os
import random
import signal
import subprocess
import sys
import time

import deadline

STEPS = 400
NAMES = [f"{directory}{name}" for directory in ("", "a/", "b/") for name in "xy"]
SIZES = 1, 100, 4096, 5000, 20000, 200000


class File:
    """A file as it must be. `drafts`: what it was since it was last safe, when only one mount has the newest."""

    count = 0

    def __init__(self):
        File.count += 1
        self.number = File.count
        self.data, self.drafts, self.writer, self.locks = b"", [], None, {}

    def change(self, mount, data):
        if self.writer != mount:
            self.drafts = [self.data]  # another one's turn: what was there is written out
        self.writer, self.data = mount, data
        self.drafts.append(data)

    def settle(self):
        self.writer, self.drafts = None, []

    def accept(self, seen):
        """Its mount died or stood still: each byte is one that was there since the file was safe, and so is the size."""
        sizes = {len(draft) for draft in self.drafts}
        if len(seen) not in sizes:
            return f"{len(seen)} bytes, wanted one of {sorted(sizes)}"
        padded = [draft.ljust(len(seen), b"\0") for draft in self.drafts]
        if seen not in padded and any(byte not in {draft[at] for draft in padded} for at, byte in enumerate(seen)):
            return "bytes that nobody wrote there"
        self.data = seen
        self.settle()
        return None


class Open:
    def __init__(self, mount, file, fd, appends):
        self.mount, self.file, self.fd, self.appends = mount, file, fd, appends


class History:
    def __init__(self, cairn, cluster, mounts, seed):
        self.cairn, self.cluster, self.mounts = cairn, cluster, mounts
        self.chance, self.files, self.opens = random.Random(seed), {}, []
        self.top, self.log, self.stopped = f"history{seed}", [], None
        for directory in "", "a", "b":
            os.mkdir(f"{mounts[0]}/{self.top}/{directory}")

    def path(self, mount, name):
        return f"{self.mounts[mount]}/{self.top}/{name}"

    def fail(self, text):
        print("\n".join(f"# {line}" for line in self.log[-40:]))
        sys.exit(f"# {text}")

    def equal(self, got, wanted, what):
        if got == wanted:
            return
        if isinstance(got, bytes) and isinstance(wanted, bytes):
            at = next((at for at, pair in enumerate(zip(got, wanted)) if pair[0] != pair[1]), min(len(got), len(wanted)))
            self.fail(f"{what}: differs at {at}: {got[at:at + 20]!r} of {len(got)}, wanted {wanted[at:at + 20]!r} of {len(wanted)}")
        self.fail(f"{what}: {got!r}, wanted {wanted!r}")

    def call(self, wanted, call, *args):
        try:
            result, got = call(*args), "fine"
        except OSError as error:
            result, got = None, errno.errorcode[error.errno]
        self.equal(got, wanted, f"{call.__name__} {args[0]}")
        return result

    def run(self, *command):
        done = subprocess.run(command, capture_output=True, text=True, timeout=deadline.patiently(120))
        if done.returncode != 0:
            self.fail(f"{command}: {done.stdout}{done.stderr}")

    # ---- calls of names ----

    def make(self, mount, name):
        self.call("EEXIST" if name in self.files else "fine", os.mknod, self.path(mount, name))
        self.files.setdefault(name, File())

    def unlink(self, mount, name):
        self.call("fine" if name in self.files else "ENOENT", os.unlink, self.path(mount, name))
        self.files.pop(name, None)

    def rename(self, mount, name):
        other = self.chance.choice(NAMES)
        self.call("fine" if name in self.files else "ENOENT", os.rename, self.path(mount, name), self.path(mount, other))
        if name in self.files and self.files[name] is not self.files.get(other):
            self.files[other] = self.files.pop(name)

    def link(self, mount, name):
        other = self.chance.choice(NAMES)
        wanted = "ENOENT" if name not in self.files else "EEXIST" if other in self.files else "fine"
        self.call(wanted, os.link, self.path(mount, name), self.path(mount, other))
        if wanted == "fine":
            self.files[other] = self.files[name]

    def look(self, mount, name):
        for name in NAMES:
            self.equal(os.path.exists(self.path(mount, name)), name in self.files, f"{name} in mount {mount}")

    # ---- calls of contents ----

    def open(self, mount, name):
        appends = self.chance.random() < 0.4
        flags = os.O_RDWR | (os.O_APPEND if appends else 0)
        fd = self.call("fine" if name in self.files else "ENOENT", os.open, self.path(mount, name), flags)
        if fd is not None:
            self.opens.append(Open(mount, self.files[name], fd, appends))

    def replace(self, mount, name):
        """As editors do: written, closed, and then moved to its name."""
        file, data = File(), self.text()
        with open(self.path(mount, "new"), "wb") as new:
            new.write(data)
        os.rename(self.path(mount, "new"), self.path(mount, name))
        file.data, self.files[name] = data, file

    def read_whole(self, mount, name):
        if name in self.files:
            with open(self.path(mount, name), "rb") as file:
                self.compare(mount, self.files[name], file.read(), name)

    def truncate(self, mount, name):
        size = self.chance.choice(SIZES)
        self.log[-1] += f" to {size}"
        self.call("fine" if name in self.files else "ENOENT", os.truncate, self.path(mount, name), size)
        if name in self.files:
            self.files[name].change(mount, self.files[name].data[:size].ljust(size, b"\0"))

    def text(self):
        return b"%07d " % self.chance.randrange(10**7) * (self.chance.choice(SIZES) // 8 + 1)

    def compare(self, mount, file, seen, what):
        if file.writer not in (None, mount):
            file.settle()  # its turn is over
        self.equal(seen, file.data, f"{what} in mount {mount}")

    # ---- calls of open files ----

    def write(self, one):
        data, file = self.text(), one.file
        at = len(file.data) if one.appends else self.chance.randrange(len(file.data) + 5000)
        self.log[-1] += f": {len(data)} bytes at {at}{' by O_APPEND' if one.appends else ''}"
        if one.appends:
            os.write(one.fd, data)
        else:
            os.pwrite(one.fd, data, at)
        file.change(one.mount, file.data[:at].ljust(at, b"\0") + data + file.data[at + len(data):])

    def read(self, one):
        at, size = self.chance.randrange(len(one.file.data) + 1), self.chance.choice(SIZES)
        if one.file.writer not in (None, one.mount):
            one.file.settle()
        self.equal(os.pread(one.fd, size, at), one.file.data[at:at + size], f"{size} bytes at {at} of an open file in mount {one.mount}")

    def end(self, one):
        self.equal(os.lseek(one.fd, 0, os.SEEK_END), len(one.file.data), f"the end of an open file in mount {one.mount}")

    def sync(self, one):
        os.fsync(one.fd)
        one.file.settle()

    def close(self, one):
        if one.file.locks.pop(one, None):
            fcntl.flock(one.fd, fcntl.LOCK_UN)  # the kernel does it behind the close
        self.opens.remove(one)
        os.close(one.fd)
        if one.file.writer == one.mount:
            one.file.settle()

    def lock(self, one):
        kind = self.chance.choice((fcntl.LOCK_EX, fcntl.LOCK_SH, fcntl.LOCK_UN))
        if any(holder.mount == self.stopped for holder in one.file.locks):
            return  # free or not: the session may have ended
        others = [other for holder, other in one.file.locks.items() if holder is not one]
        is_free = kind == fcntl.LOCK_UN or not others or (kind == fcntl.LOCK_SH and fcntl.LOCK_EX not in others)
        self.call("fine" if is_free else "EAGAIN", fcntl.flock, one.fd, kind | fcntl.LOCK_NB)
        one.file.locks.pop(one, None)
        if not is_free:
            fcntl.flock(one.fd, fcntl.LOCK_UN)  # it may have kept the other kind
        elif kind != fcntl.LOCK_UN:
            one.file.locks[one] = kind

    # ---- faults ----

    def elsewhere(self, mount):
        """All files that other mounts can read, each with a descriptor of another one."""
        other, seen = (mount + 1) % len(self.mounts), {}
        for name, file in self.files.items():
            if file not in seen:
                seen[file] = os.open(self.path(other, name), os.O_RDWR)
        for one in self.opens:
            if one.mount != mount and one.file not in seen:
                seen[one.file] = os.dup(one.fd)
        for file, fd in seen.items():
            yield file, fd
            os.close(fd)

    def check_doubtful(self, mount):
        """What the mount had written, seen by another one."""
        for file, fd in self.elsewhere(mount):
            if file.writer == mount:
                problem = file.accept(os.pread(fd, 1 << 24, 0))
                if problem:
                    self.fail(f"after mount {mount} was away: {problem}")

    def forget(self, mount):
        """Nothing that is open there is used again, and its locks are free."""
        locked = {one.file for one in self.opens if one.mount == mount and one in one.file.locks}
        for one in [one for one in self.opens if one.mount == mount or one.file in locked]:
            self.opens.remove(one)
            one.file.locks.pop(one, None)
            try:
                os.close(one.fd)
            except OSError as error:
                if one.mount != mount:  # it tells of what was lost
                    self.fail(f"close in mount {one.mount}: {error}")
        for file, fd in self.elsewhere(mount):
            if file in locked:
                fcntl.flock(fd, fcntl.LOCK_EX)

    def process_of(self, mount):
        return int(subprocess.check_output(["pgrep", "-f", f"^cairn-mount .*{self.mounts[mount]}$"]).split()[0])

    def kill_mount(self, mount):
        subprocess.run(["pkill", "-15", "-f", f"^cairn-supervise {self.mounts[mount]}$"])  # the whole host dies; `dev up` mounts without a watcher
        os.kill(self.process_of(mount), signal.SIGKILL)
        self.forget(mount)
        self.check_doubtful(mount)
        subprocess.run(["umount", "-l", self.mounts[mount]], check=True)
        self.run(self.cairn, "mount", self.cluster, self.mounts[mount])

    def stop_mount(self, mount):
        process, others = self.process_of(mount), [other for other in range(len(self.mounts)) if other != mount]
        os.kill(process, signal.SIGSTOP)
        if self.chance.random() < 0.7:
            self.check_doubtful(mount)  # waits for the end of its session
            self.stopped = mount
            for _ in range(20):
                self.step(others)
            self.stopped = None
        os.kill(process, signal.SIGCONT)
        self.forget(mount)
        self.check_doubtful(mount)

    def copies_missing(self):
        status = subprocess.run([self.cairn, "status", "--cluster", self.cluster, "-o", "json"], capture_output=True, timeout=deadline.patiently(60))
        replicas = json.loads(status.stdout)["replicas"] if status.returncode == 0 else {"under": 1}
        return replicas["under"] + replicas["unavailable"] if "unavailable" in replicas else 1

    def kill_server(self, _mount):
        self.run(self.cairn, "dev", "kill", "--dir", self.cluster, self.chance.choice(("leader", "c1", "c2", "c3")))
        for _ in range(20):
            self.step(range(len(self.mounts)))
        self.run(self.cairn, "dev", "start", "--dir", self.cluster, "all")
        while self.copies_missing():
            time.sleep(0.2)

    # ---- all together ----

    def step(self, mounts):
        mount, name = self.chance.choice(mounts), self.chance.choice(NAMES)
        opens = [one for one in self.opens if one.mount in mounts]
        if opens and self.chance.random() < 0.7:
            one = self.chance.choice(opens)
            action = self.chance.choice((self.write, self.write, self.read, self.read, self.end, self.sync, self.close, self.lock))
            self.log.append(f"{action.__name__} {one.file.number} in mount {one.mount}")
            action(one)
        else:
            action = self.chance.choice((self.make, self.make, self.open, self.open, self.open, self.unlink, self.rename, self.link,
                                         self.look, self.replace, self.read_whole, self.truncate))
            self.log.append(f"{action.__name__} {name} ({self.files[name].number if name in self.files else 'none'}) in mount {mount}")
            action(mount, name)

    def play(self):
        everybody = range(len(self.mounts))
        faults = self.chance.sample(range(STEPS), 4)
        for number in range(STEPS):
            if number in faults:
                fault, mount = self.chance.choice((self.kill_mount, self.stop_mount, self.kill_server)), self.chance.choice(everybody)
                self.log.append(f"{fault.__name__} {mount}")
                fault(mount)
            self.step(everybody)
        for mount in everybody:
            for name in NAMES:
                self.read_whole(mount, name)
        for mount in everybody:
            self.forget(mount)


def main():
    cairn, cluster, count, *mounts = sys.argv[1:]
    seed = int(mounts.pop(0)) if mounts[0].isdigit() else int(time.time())
    for number in range(int(count)):
        begun = time.monotonic()
        print(f"# seed={seed + number}", end="", flush=True)
        History(cairn, cluster, mounts, seed + number).play()
        print(f" {time.monotonic() - begun:.1f} s", flush=True)


main()
