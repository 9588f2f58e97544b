"""Workloads that change one file in place."""
import contextlib, os, re, struct, time

import journal
from .base import Expected, Workload, forget, must_fit, opened, read, read_at
from .model import History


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
        self.model = [History(0) for _ in range(self.SECTORS)]  # of versions; 0 stands for zeros
        self.version = 0

    def prepare(self):
        with opened(self.path(self.site.admin, 'file'), os.O_WRONLY | os.O_CREAT) as fd:
            os.pwrite(fd, bytes(self.SECTORS * self.SECTOR), self.BASE)
            os.fsync(fd)

    def sector(self, number, version):
        return struct.pack('<QQ', number, version) * (self.SECTOR // 16) if version else bytes(self.SECTOR)

    def sectors(self, fd, numbers):
        data = read_at(fd, len(numbers) * self.SECTOR, self.BASE + numbers[0] * self.SECTOR)
        return {number: data[at * self.SECTOR:(at + 1) * self.SECTOR] for at, number in enumerate(numbers)}

    def judge_sectors(self, where, sectors, snapshot=None):
        """Returns when the youngest of their writes began. None: a sector is wrong."""
        youngest = 0
        for number, seen in sectors.items():
            history = self.model[number]
            begun = [version.begun for version in history.versions(snapshot) if seen == self.sector(number, version.value)]
            if not begun:
                self.finding(f'sector {number} {where} is wrong:', struct.unpack_from('<QQ', seen.ljust(16, b'?')), 'versions may be',
                             history.values(snapshot), since=snapshot.begun if snapshot else history.known)
                return None
            youngest = max(youngest, *begun)
        return youngest

    def judge(self, client, numbers, is_cold=False):
        with self.descriptor(client, os.O_RDWR) as fd:
            os.fstat(fd)  # a paused mount's kernel would serve its old pages: docs/reference/limits.md
            if is_cold:
                forget(fd)
            if self.judge_sectors(f'on {client}', self.sectors(fd, numbers)) is None:
                raise Expected

    def overwrite(self, client, numbers):
        self.judge(self.chance.choice(self.site.clients), numbers, is_cold=True)
        self.version += 1
        for number in numbers:
            self.model[number].begin(self.version)
        data = b''.join(self.sector(number, self.version) for number in numbers)
        with self.descriptor(client, os.O_RDWR) as fd:
            must_fit(os.pwrite(fd, data, self.BASE + numbers[0] * self.SECTOR), data)
            self.chance.choice([os.fsync, os.fdatasync])(fd)
        for number in numbers:
            self.model[number].settle()

    def step(self):
        client, act = self.chance.choice(self.site.clients), self.chance.choice([self.overwrite, self.judge])
        count = self.chance.choice([1, 3, 8, 40, 124])
        first = self.chance.randrange(self.SECTORS - count)
        self.doing = f'{act.__name__} {first}+{count} on {client}'
        act(client, range(first, first + count))

    def judge_snapshot(self, top, snapshot):
        """It shows one moment. So if it has a part of a write, it has all that was synced before that write."""
        with opened('file', os.O_RDONLY, top) as fd:
            sectors = self.sectors(fd, range(self.SECTORS))
        if (youngest := self.judge_sectors(f'in {snapshot.name}', sectors, snapshot)) and youngest > snapshot.begun:
            self.judge_sectors(f'in {snapshot.name}, which has a later write,', sectors, snapshot._replace(begun=youngest))

    def verify(self, client):
        with opened(self.path(client, 'file'), os.O_RDONLY) as fd:
            self.judge_sectors(f'on {client}', self.sectors(fd, range(self.SECTORS)))


class Sparse(Workload):
    """A file gets a mark in one chunk after the other. Then it loses more chunks than one log entry drops, and grows again."""
    CHUNK, CHUNKS, AT_ONCE, READ_AT_ONCE = 64 << 20, 1100, 8, 100

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.marks, self.known = [], 0  # those that are synced
        self.file_number, self.has_unsynced = 0, False
        self.read_count = 0  # of the marks of a full file
        self.left = {}       # file number -> marks, of the files whose truncate has failed

    def truncate(self, fd):
        """A truncate that has failed may still happen, so the next step takes another file."""
        try:
            os.ftruncate(fd, len(self.marks) * self.CHUNK)
            os.ftruncate(fd, self.CHUNKS * self.CHUNK)
            os.fsync(fd)
        except OSError:
            self.left[self.file_number], self.marks = self.marks, []
            self.file_number += 1
            raise
        self.has_unsynced = False

    def judge(self, client, fd, indexes, marks):
        for index in indexes:
            mark = marks[index] if index < len(marks) else bytes(8)
            if (seen := read_at(fd, 8, index * self.CHUNK)) != mark:
                self.finding(f'chunk {index} on {client} has {seen}, and not {mark}', since=self.known)

    def read_back(self, fd):
        """Before the marks are dropped. One step would take too long for all of them."""
        forget(fd)
        end = min(self.read_count + self.READ_AT_ONCE, len(self.marks))
        self.judge(self.client, fd, range(self.read_count, end), self.marks)
        self.read_count = end
        if end == len(self.marks):
            journal.note('a truncate of', len(self.marks), 'chunks')
            self.marks, self.read_count, self.known = [], 0, time.time()

    def step(self):
        with opened(self.path(self.client, self.file_number), os.O_RDWR | os.O_CREAT) as fd:
            if len(self.marks) + self.AT_ONCE > self.CHUNKS:
                self.read_back(fd)
                if self.marks:
                    return
            if self.has_unsynced or not self.marks:
                self.truncate(fd)
            self.judge(self.client, fd, [self.CHUNKS - self.AT_ONCE, self.chance.randrange(self.CHUNKS)], self.marks)
            new, self.has_unsynced = [self.chance.randbytes(8) for _ in range(self.AT_ONCE)], True
            for index, mark in enumerate(new, len(self.marks)):
                must_fit(os.pwrite(fd, mark, index * self.CHUNK), mark)
            os.fsync(fd)
            self.marks, self.has_unsynced = self.marks + new, False

    def verify(self, client):
        with opened(self.path(client, self.file_number), os.O_RDONLY) as fd:
            unsynced = range(len(self.marks), len(self.marks) + self.AT_ONCE * self.has_unsynced)
            self.judge(client, fd, [index for index in range(self.CHUNKS) if index not in unsynced], self.marks)
        for number, marks in self.left.items():
            if marks:  # else even its creation may not be synced
                with opened(self.path(client, number), os.O_RDONLY) as fd:
                    self.judge(client, fd, range(len(marks)), marks)


class Appends(OneFile):
    """One of several hosts that append lines to one file."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.count, self.begun, self.synced = 0, {}, {}  # number -> when

    def prepare(self):
        with opened(self.path(self.client, 'file'), os.O_WRONLY | os.O_CREAT) as fd:
            os.fsync(fd)

    @staticmethod
    def line(host, number):
        return f'{host} {number} {f"{host}{number}" * (number * 7919 % 300)}\n'.encode()

    def step(self):
        self.count += 1
        self.begun[self.count] = time.time()
        line = self.line(self.client, self.count)
        with self.descriptor(self.client, os.O_WRONLY | os.O_APPEND) as fd:
            must_fit(os.write(fd, line), line)
            os.fsync(fd)
        self.synced[self.count] = time.time()

    def judge(self, where, data, synced):
        """Returns the numbers of this host's lines."""
        own = []
        for line in data.splitlines(keepends=True):
            head = re.match(rb'(u\d) (\d+) ', line)
            if not head or line != self.line(head[1].decode(), int(head[2])):
                self.finding(f'a torn line {where}:', line[:60], f'{len(line)} bytes, behind line', own[-1:], since=own and self.synced.get(own[-1]) or 0)
            elif head[1].decode() == self.client.name:
                own.append(int(head[2]))
        if lost := sorted(set(synced) - set(own)):
            self.finding(f'synced lines are missing {where}:', lost[:9], since=self.synced[lost[0]])
        if own != sorted(set(own)):
            self.finding(f'lines are there twice or out of order {where}')
        return own

    def judge_snapshot(self, top, snapshot):
        own = self.judge(f'in {snapshot.name}', read('file', top) or b'',
                         [number for number, when in self.synced.items() if when < snapshot.begun])
        if late := [number for number in own if self.begun[number] > snapshot.ended]:
            self.finding(f'{snapshot.name} has later lines:', late[:9], since=snapshot.begun)

    def verify(self, client):
        self.judge(f'on {client}', read(self.path(client, 'file')), self.synced)
