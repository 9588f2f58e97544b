"""Workloads that change one file in place."""
import contextlib, os, re, struct, time

import journal
from .base import Workload, must_fit, opened, read, read_at


class OneFile(Workload):
    """Each host keeps a descriptor of the file until a call on it fails."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.fds = {}

    @contextlib.contextmanager
    def descriptor(self, client, flags):
        if client not in self.fds:
            self.fds[client] = os.open(self.path(client, 'file'), flags)
        try:
            yield self.fds[client]
        except OSError:
            with contextlib.suppress(OSError):
                os.close(self.fds.pop(client))
            raise

    def close(self):
        for fd in self.fds.values():
            with contextlib.suppress(OSError):
                os.close(fd)


class Image(OneFile):
    """Both hosts overwrite and read sectors in place, across the border of two chunks."""
    SECTOR, SECTORS, BASE = 512, 1024, (64 << 20) - (256 << 10)

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.model = [{0} for _ in range(self.SECTORS)]  # versions; 0 stands for zeros
        self.known = [time.time()] * self.SECTORS
        self.version = 0

    def prepare(self):
        with opened(self.path(self.site.admin, 'file'), os.O_WRONLY | os.O_CREAT) as fd:
            os.pwrite(fd, bytes(self.SECTORS * self.SECTOR), self.BASE)
            os.fsync(fd)

    def sector(self, number, version):
        return struct.pack('<QQ', number, version) * (self.SECTOR // 16) if version else bytes(self.SECTOR)

    def overwrite(self, _, fd, numbers):
        self.version += 1
        for number in numbers:
            self.model[number].add(self.version)
        data = b''.join(self.sector(number, self.version) for number in numbers)
        must_fit(os.pwrite(fd, data, self.BASE + numbers[0] * self.SECTOR), data)
        self.chance.choice([os.fsync, os.fdatasync])(fd)
        for number in numbers:
            self.model[number], self.known[number] = {self.version}, time.time()

    def judge(self, client, fd, numbers):
        os.fstat(fd)  # a paused mount's kernel would serve its old pages: semantics.md, "Known gaps"
        data = read_at(fd, len(numbers) * self.SECTOR, self.BASE + numbers[0] * self.SECTOR)
        for at, number in enumerate(numbers):
            seen = data[at * self.SECTOR:(at + 1) * self.SECTOR]
            if not any(seen == self.sector(number, version) for version in self.model[number]):
                self.finding(f'sector {number} on {client} is wrong:', struct.unpack_from('<QQ', seen.ljust(16, b'?')), 'versions may be',
                             self.model[number], since=self.known[number])
                return

    def step(self):
        client, act = self.chance.choice(self.site.clients), self.chance.choice([self.overwrite, self.judge])
        count = self.chance.choice([1, 3, 8, 40, 124])
        first = self.chance.randrange(self.SECTORS - count)
        self.doing = f'{act.__name__} {first}+{count} on {client}'
        with self.descriptor(client, os.O_RDWR) as fd:
            act(client, fd, range(first, first + count))

    def verify(self, client):
        with opened(self.path(client, 'file'), os.O_RDONLY) as fd:
            self.judge(client, fd, range(self.SECTORS))


class Sparse(Workload):
    """A file gets a mark in one chunk after the other. Then it loses more chunks than one log entry drops, and grows again."""
    CHUNK, CHUNKS, AT_ONCE = 64 << 20, 1100, 8

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.marks, self.known = [], 0  # those that are synced
        self.file_number, self.has_unsynced = 0, False

    def truncate(self, fd):
        marks, self.marks = self.marks, []
        self.file_number += 1  # a truncate that has failed may still happen, so the next step takes another file
        os.ftruncate(fd, len(marks) * self.CHUNK)
        os.ftruncate(fd, self.CHUNKS * self.CHUNK)
        os.fsync(fd)
        self.file_number -= 1
        self.marks, self.has_unsynced = marks, False

    def judge(self, client, fd, index):
        mark = self.marks[index] if index < len(self.marks) else bytes(8)
        if (seen := read_at(fd, 8, index * self.CHUNK)) != mark:
            self.finding(f'chunk {index} on {client} has {seen}, and not {mark}', since=self.known)

    def step(self):
        with opened(self.path(self.client, self.file_number), os.O_RDWR | os.O_CREAT) as fd:
            if len(self.marks) + self.AT_ONCE > self.CHUNKS:
                journal.note('a truncate of', len(self.marks), 'chunks')
                self.marks, self.known = [], time.time()
            if self.has_unsynced or not self.marks:
                self.truncate(fd)
            for index in self.CHUNKS - self.AT_ONCE, self.chance.randrange(self.CHUNKS):
                self.judge(self.client, fd, index)
            new, self.has_unsynced = [self.chance.randbytes(8) for _ in range(self.AT_ONCE)], True
            for index, mark in enumerate(new, len(self.marks)):
                must_fit(os.pwrite(fd, mark, index * self.CHUNK), mark)
            os.fsync(fd)
            self.marks, self.has_unsynced = self.marks + new, False

    def verify(self, client):
        with opened(self.path(client, self.file_number), os.O_RDONLY) as fd:
            for index in range(len(self.marks) if self.has_unsynced else self.CHUNKS):
                self.judge(client, fd, index)

    def tidy(self):
        for number in range(self.file_number):
            with contextlib.suppress(FileNotFoundError):
                os.unlink(self.path(self.client, number))


class Appends(OneFile):
    """One of several hosts that append lines to one file."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.count, self.synced = 0, {}  # number -> when

    def prepare(self):
        with opened(self.path(self.client, 'file'), os.O_WRONLY | os.O_CREAT) as fd:
            os.fsync(fd)

    @staticmethod
    def line(host, number):
        return f'{host} {number} {f"{host}{number}" * (number * 7919 % 300)}\n'.encode()

    def step(self):
        self.count += 1
        line = self.line(self.client, self.count)
        with self.descriptor(self.client, os.O_WRONLY | os.O_APPEND) as fd:
            must_fit(os.write(fd, line), line)
            os.fsync(fd)
        self.synced[self.count] = time.time()

    def verify(self, client):
        own = []
        for line in read(self.path(client, 'file')).splitlines(keepends=True):
            head = re.match(rb'(u\d) (\d+) ', line)
            if not head or line != self.line(head[1].decode(), int(head[2])):
                self.finding(f'a torn line on {client}:', line[:60], f'{len(line)} bytes, behind line', own[-1:], since=own and self.synced.get(own[-1]) or 0)
            elif head[1].decode() == self.client.name:
                own.append(int(head[2]))
        if lost := sorted(self.synced.keys() - set(own)):
            self.finding(f'synced lines are missing on {client}:', lost[:9], since=self.synced[lost[0]])
        if own != sorted(set(own)):
            self.finding(f'lines are there twice or out of order on {client}')
