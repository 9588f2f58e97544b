"""What all workloads share: the process, and the calls on files."""
import contextlib, errno, multiprocessing, os, random, sqlite3, time

import journal

NOT_FOUND = 3  # the tool's exit code
CALL_LIMIT_S = 60


class Expected(Exception):
    """A refusal that is no failure."""


class Workload(multiprocessing.get_context('fork').Process):
    """Subclasses have `step`, which may raise OSError, and `verify(client)`, which runs after the storm."""
    pause_s = 0.15
    hang_s = 200  # of one step: a call's limit is 60 s, closing takes another, and a mount is paused for 40 s

    def __init__(self, site, seed, directory, client=None):
        self.site, self.directory = site, directory
        self.client = client if client is None else site.clients[client]
        super().__init__(name=f'{type(self).__name__.lower()} {directory}{f" on {self.client}" if self.client else ""}', daemon=True)
        self.chance = random.Random(f'{seed} {self.name}')
        self.stopping, self.stopped, self.verifying = (multiprocessing.Event() for _ in range(3))
        self.step_begun, self.slowest_s, self.steps, self.failures = (multiprocessing.RawValue('d') for _ in range(4))
        self.doing = ''

    def path(self, client, name=''):
        return f'{client.mount}/{self.directory}/{name}'

    def prepare(self):
        """In the storm's process, before any workload runs."""

    def close(self):
        """Closes what stays open between steps."""

    def tidy(self):
        """After the checks: removes the files that a power cut may have damaged, since they were never synced."""

    def finding(self, *words, since=0):
        journal.finding(f'{self.name}:', *words, since=since)

    def undo(self, client, name):
        done = client.cairn('trash', 'restore', self.path(client, name), limit_s=self.hang_s, is_quiet=True)
        if (done.returncode == NOT_FOUND and client.is_mounted()) or 'not whole' in done.stdout:
            journal.note('not in the trash:', name)  # see verdict.trash_kept
            raise Expected
        if done.returncode != 0:
            raise OSError(errno.EDQUOT if 'quota' in done.stdout else errno.EIO, f'trash restore: {done.stdout}')

    def try_step(self):
        begun = self.step_begun.value = time.time()
        try:
            self.step()
            self.steps.value += 1
        except Expected:
            pass
        except OSError as error:
            self.failures.value += 1
            journal.note('failed', f'{self.name}:', self.doing, error)
            time.sleep(1)
        self.step_begun.value = 0
        self.slowest_s.value = max(self.slowest_s.value, time.time() - begun)

    def run(self):
        while not self.stopping.wait(self.pause_s):
            self.try_step()
        self.close()
        self.stopped.set()
        self.verifying.wait()
        for client in self.site.clients:
            try:
                self.verify(client)
            except (OSError, sqlite3.Error) as error:
                self.finding(f'at the end on {client}:', error)
        self.tidy()


@contextlib.contextmanager
def opened(path, flags, top=None):
    fd = os.open(path, flags, 0o644, dir_fd=top)
    try:
        yield fd
    finally:
        os.close(fd)


def read(path, top=None):
    """None: there is no such file."""
    try:
        with opened(path, os.O_RDONLY, top) as fd:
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
