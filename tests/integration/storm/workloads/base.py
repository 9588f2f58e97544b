"""What all workloads share: the process, and the calls on files."""
import contextlib, errno, multiprocessing, os, random, sqlite3, time

import blame, excuses, journal


class Expected(Exception):
    """Ends a step that has not failed. The step has granted an excuse or made a finding, or it wanted the refusal."""


class CommandFailed(OSError):
    """A command of the tool on this host, which other faults excuse than a call on a mount."""

    def __init__(self, host, *arguments):
        super().__init__(*arguments)
        self.host = host


class Workload(multiprocessing.get_context('fork').Process):
    """Subclasses have `step`, which may raise OSError, and `verify(client)`, which runs after the storm.

    One that keeps a history also has `judge_snapshot(top, snapshot)`. `top` is a descriptor of its directory in the snapshot."""
    judge_snapshot = None
    pause_s = 0.15
    hang_s = 200  # of one step, since the last outage: a call waits for paused mounts and for hosts that are cut off

    def __init__(self, site, seed, directory, client=None):
        self.site, self.directory = site, directory
        self.client = client if client is None else site.clients[client]
        super().__init__(name=f'{type(self).__name__.lower()} {directory}{f" on {self.client}" if self.client else ""}', daemon=True)
        self.chance = random.Random(f'{seed} {self.name}')
        self.stopping, self.stopped, self.verifying = (multiprocessing.Event() for _ in range(3))
        self.step_begun, self.slowest_s, self.steps, self.failures = (multiprocessing.RawValue('d') for _ in range(4))
        self.doing, self.has_just_failed = '', False
        self.to_compare = multiprocessing.SimpleQueue()  # snapshots of the operator; any thread of the storm may add one
        self.put_off = []                                # those that could not be read during the storm

    def path(self, client, name=''):
        return f'{client.mount}/{self.directory}/{name}'

    @staticmethod
    def place(top):
        return os.readlink(f'/proc/self/fd/{top}')

    def prepare(self):
        """In the storm's process, before any workload runs."""

    def close(self):
        """Closes what stays open between steps."""

    def finding(self, *words, since=0):
        journal.finding(f'{self.name}:', *words, since=since)

    # ---- snapshots ----

    def opened_in(self, client, snapshot):
        below = '' if snapshot.directory else self.directory
        return opened(f'{client.mount}/{snapshot.directory}/.snap/{snapshot.name}/{below}', os.O_RDONLY)

    def compare(self, client, snapshot):
        with contextlib.suppress(Expected), self.opened_in(client, snapshot) as top:
            self.judge_snapshot(top, snapshot)
            journal.note('COMPARED', snapshot.name, self.name)

    def compare_next(self):
        self.put_off.append(snapshot := self.to_compare.get())
        self.doing = f'compare {snapshot.name}'
        self.compare(self.chance.choice(self.site.clients), snapshot)
        self.put_off.pop()

    # ---- the process ----

    def judge_failure(self, error, begun):
        named = [client for client in self.site.clients if str(getattr(error, 'filename', '')).startswith(f'{client.mount}/')]
        if isinstance(error, CommandFailed):
            reason = blame.for_command(error.host, begun)
        else:
            reason = blame.for_call([self.client] if self.client else named or self.site.clients, begun, error.errno)
        excuses.demand(reason or ('old_error' if self.has_just_failed else None), f'{self.name}:', self.doing, error, since=begun)
        self.has_just_failed = bool(reason)

    def try_step(self, step):
        begun = self.step_begun.value = time.time()
        try:
            step()
            self.steps.value += 1
            self.has_just_failed = False
        except Expected:
            pass
        except OSError as error:
            self.failures.value += 1
            self.judge_failure(error, begun)
            time.sleep(1)
        self.step_begun.value = 0
        self.slowest_s.value = max(self.slowest_s.value, time.time() - begun)

    def at_the_end(self, judge, *arguments):
        try:
            judge(*arguments)
        except (OSError, sqlite3.Error) as error:
            self.finding(f'at the end, {judge.__name__}', *arguments, error)

    def run(self):
        while not self.stopping.wait(self.pause_s):
            self.try_step(self.step if self.to_compare.empty() else self.compare_next)
        self.close()
        self.stopped.set()
        self.verifying.wait()
        for client in self.site.clients:
            self.at_the_end(self.verify, client)
        while not self.to_compare.empty():
            self.put_off.append(self.to_compare.get())
        for snapshot in self.put_off:
            self.at_the_end(self.compare, self.site.admin, snapshot)


@contextlib.contextmanager
def opened(path, flags, top=None):
    fd = os.open(path, flags, 0o644, dir_fd=top)
    try:
        yield fd
    finally:
        os.close(fd)


def forget(fd):
    """Drops the file's pages from the cache. The next read asks the servers."""
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)


def read(path, top=None, is_cold=False):
    """None: there is no such file."""
    try:
        with opened(path, os.O_RDONLY, top) as fd:
            if is_cold:
                forget(fd)
            return b''.join(iter(lambda: os.read(fd, 1 << 20), b''))
    except FileNotFoundError:
        return None


def read_at(fd, size, offset):
    """Short only at the file's end. If a page fails, the kernel returns the pages before it, and the error at the next call."""
    data = b''
    while len(data) < size and (more := os.pread(fd, size - len(data), offset + len(data))):
        data += more
    return data


def write(fd, data):
    while data:
        data = data[os.write(fd, data[:300000]):]


def must_fit(written, data):
    if written != len(data):
        raise OSError(errno.EIO, 'a short write')
