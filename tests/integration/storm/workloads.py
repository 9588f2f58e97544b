"""What programs do meanwhile. Each workload is a process with a model: all that a name or a sector may hold.

A change is added to the model before its first call. When its fsync returns, it is all that is left."""
import collections, contextlib, errno, fcntl, glob, hashlib, multiprocessing, os, random, re, shutil, sqlite3, struct, subprocess, time

import journal
from machines import TIMED_OUT

QUOTA = 8 << 20
MIRROR_QUOTA = 6 << 20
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


class Content(collections.namedtuple('Content', 'seed size is_partial', defaults=[False])):
    def bytes(self):
        return random.Random(self.seed).randbytes(self.size)

    def fits(self, data):
        return self.bytes().startswith(data) if self.is_partial else self.size == len(data) and self.bytes() == data


class Files(Workload):
    """Whole files are made, replaced, renamed, removed and restored, each step on either host."""
    SIZES = 0, 1, 700, 5000, 5000, 70000, 70000, 300000, 1500000
    LIVE_MAX = 200

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.model = {}      # name -> the contents that it may have; None stands for no file
        self.known = {}      # name -> when it was last seen right
        self.unsure = set()  # a change of these has failed, and may still happen: they are only read
        self.trash = {}      # name -> content
        self.host = self.top = None

    @contextlib.contextmanager
    def change(self, new):
        for name, content in new.items():
            self.model.setdefault(name, {None}).add(content)
            self.known.setdefault(name, self.step_begun.value)
            self.unsure.add(name)
            self.trash.pop(name, None)
        yield
        os.fsync(self.top)
        for name, content in new.items():
            self.model[name] = {content}
            self.unsure.remove(name)

    def fresh(self):
        return f'{self.chance.getrandbits(48):x}'

    def content(self, size=None):
        return Content(self.chance.getrandbits(48), self.chance.choice(self.SIZES) if size is None else size)

    def put(self, name, content, flags=os.O_CREAT | os.O_EXCL, sync=os.fsync):
        with opened(name, os.O_WRONLY | flags, self.top) as fd:
            write(fd, content.bytes())
            sync(fd)

    def rename(self, old, new):
        os.rename(old, new, src_dir_fd=self.top, dst_dir_fd=self.top)

    def judge(self, client, name, top=None):
        data = read(name if top else self.path(client, name), top)
        if not (None in self.model[name] if data is None else any(content and content.fits(data) for content in self.model[name])):
            seen = 'missing' if data is None else f'{len(data)} bytes, {data.count(0)} of them zeros'
            self.finding(f'{name} on {client} is wrong: {seen}; it may be', self.model[name], since=self.known[name])
        self.known[name] = time.time()

    # ---- the steps: each gets a name that exists ----

    def replace(self, name):
        temporary, content = f'{self.fresh()}.tmp', self.content()
        try:
            self.put(temporary, content)
        except OSError:
            with contextlib.suppress(OSError):
                os.unlink(temporary, dir_fd=self.top)
            raise
        with self.change({name: content}):
            self.rename(temporary, name)

    def create(self, _):
        self.replace(self.fresh())

    def rewrite(self, name):
        content = self.content()
        self.model[name].add(content._replace(is_partial=True))
        with self.change({name: content}):
            self.put(name, content, os.O_TRUNC)

    def shorten(self, name):
        [content] = self.model[name]
        with self.change({name: content._replace(size=content.size // 8 * 4)}), opened(name, os.O_WRONLY, self.top) as fd:
            os.ftruncate(fd, content.size // 8 * 4)  # randbytes gives the same first bytes for a multiple of 4
            os.fsync(fd)

    def move(self, name):
        [content], new = self.model[name], self.fresh()
        with self.change({name: None, new: content}):
            self.rename(name, new)

    def remove(self, name):
        [content] = self.model[name]
        with self.change({name: None}):
            os.unlink(name, dir_fd=self.top)
        self.trash[name] = content

    def restore(self, _):
        if not self.trash:
            return
        name = self.chance.choice(list(self.trash))
        with self.change({name: self.trash[name]}):
            self.undo(self.host, name)

    def unpack(self, _):
        """A new directory with small files, by metadata write-behind. They are synced after they were closed."""
        directory = self.fresh()
        batch = {str(number): self.content(self.chance.randrange(9000)) for number in range(6)}
        os.mkdir(f'{directory}.tmp', dir_fd=self.top)
        for name, content in batch.items():
            self.put(f'{directory}.tmp/{name}', content, sync=lambda fd: None)
        for name in batch:
            with opened(f'{directory}.tmp/{name}', os.O_RDONLY, self.top) as fd:
                os.fsync(fd)
        with self.change({f'{directory}/{name}': content for name, content in batch.items()}):
            self.rename(f'{directory}.tmp', directory)

    def look(self, _):
        self.judge(self.host, self.chance.choice(list(self.model)), self.top)

    STEPS = create, create, replace, rewrite, shorten, move, remove, restore, unpack, look, look, look, look

    def step(self):
        live = [name for name, contents in self.model.items() if name not in self.unsure and None not in contents]
        step, name = (self.chance.choice(self.STEPS), self.chance.choice(live)) if live else (Files.create, None)
        if len(live) > self.LIVE_MAX and step in (Files.create, Files.unpack):
            step = Files.remove
        self.host = self.chance.choice(self.site.clients)
        self.doing = f'{step.__name__} {name} on {self.host}'
        with opened(self.path(self.host), os.O_RDONLY) as self.top:
            step(self, name)

    def verify(self, client):
        for name in self.model:
            try:
                self.judge(client, name)
            except OSError as error:
                if name not in self.unsure:  # a power cut may take what was not synced
                    self.finding(f'{name} (inode {os.stat(self.path(client, name)).st_ino:x}) cannot be read on {client}: {error.strerror}',
                                 since=self.known[name])

    def tidy(self):
        for path in glob.glob(self.path(self.site.admin, '*.tmp')) + [self.path(self.site.admin, name) for name in self.unsure]:
            if os.path.exists(path):
                shutil.rmtree(path) if os.path.isdir(path) else os.unlink(path)


class Limited(Files):
    """The same below a quota that is often full."""

    def orphan(self, _):
        """A file without a name grows until the quota stops it."""
        name = f'{self.fresh()}.tmp'
        with opened(name, os.O_WRONLY | os.O_CREAT, self.top) as fd:
            os.unlink(name, dir_fd=self.top)
            for offset in range(0, QUOTA + 1, QUOTA // 8):
                must_fit(os.pwrite(fd, b'x', offset), b'x')
            os.fsync(fd)
        self.finding(f'an orphan on {self.host} has outgrown the quota', since=self.step_begun.value)

    STEPS = [step for step in Files.STEPS if step is not Files.rewrite] + [Files.remove, orphan]

    def step(self):
        try:
            super().step()
        except OSError as error:
            raise Expected if error.errno == errno.EDQUOT else error


class Trees(Workload):
    """One host removes a tree, and either host restores it. A restore that says 0 has brought back exactly what that command removed."""
    pause_s = 1
    hang_s = 400
    COMMANDS = 'rm -r "$0"', 'find "$0" -delete', 'set -o pipefail; find "$0" -type f | xargs -n 3 rm'

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.number, self.model, self.known = 0, {}, 0  # after a failure the next step begins another tree

    def judge(self, client, model):
        with opened(self.path(client, self.number), os.O_RDONLY) as top:
            seen = {}
            for directory in 'ab':
                with opened(directory, os.O_RDONLY, top) as fd:
                    seen |= {f'{directory}/{name}': read(name, fd) for name in os.listdir(fd)}
        if seen != model:
            self.finding(f'tree {self.number} on {client} differs:', sorted({name for name, _ in seen.items() ^ model.items()}), since=self.known)

    def change(self, top, model):
        """Leaves an older removal in the trash, too."""
        if model:
            os.unlink(f'{self.number}/{model.popitem()[0]}', dir_fd=top)
        else:
            self.number += 1
            for directory in '', 'a', 'b':
                os.mkdir(f'{self.number}/{directory}', dir_fd=top)
        while len(model) < 8:
            name = f'{self.chance.choice("ab")}/{self.chance.randrange(10)}'
            model[name] = self.chance.randbytes(self.chance.randrange(9000))
            with opened(f'{self.number}/{name}', os.O_WRONLY | os.O_CREAT | os.O_TRUNC, top) as fd:
                write(fd, model[name])
                os.fsync(fd)

    def step(self):
        model, self.model, self.known = self.model, {}, time.time()
        remover, restorer = self.chance.choices(self.site.clients, k=2)
        self.doing = self.chance.choice(self.COMMANDS)
        with opened(self.path(remover), os.O_RDONLY) as top:
            self.change(top, model)
            done = subprocess.run(['bash', '-c', self.doing, self.path(remover, self.number)], capture_output=True, text=True)
            if done.returncode != 0:
                raise OSError(errno.EIO, done.stderr[-200:])
            os.fsync(top)
        self.undo(restorer, self.number)
        self.judge(remover, model)
        self.model = model

    def verify(self, client):
        if self.model:
            self.judge(client, self.model)

    def tidy(self):
        for number in range(self.number + (not self.model)):
            shutil.rmtree(self.path(self.site.admin, number), ignore_errors=True)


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


class Bank(Workload):
    """One of several hosts that move money in one SQLite database, with a rollback journal."""
    ACCOUNTS = 200
    pause_s = 0.1

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.committed, self.known = {}, time.time()

    def connect(self, client, mode='rw'):
        return contextlib.closing(sqlite3.connect(f'file:{self.path(client, "db")}?mode={mode}', uri=True, timeout=30, isolation_level=None))

    def prepare(self):
        with self.connect(self.client, 'rwc') as db:
            db.executescript(f'''begin; create table if not exists done (id); create table if not exists account (id primary key, money, pad);
                with recursive n(i) as (select 0 union select i + 1 from n where i < {self.ACCOUNTS - 1})
                insert or ignore into account select i, 0, zeroblob(500) from n; commit''')

    def judge_sum(self, client, db):
        if db.execute('select sum(money), count(*) from account').fetchone() != (0, self.ACCOUNTS):
            raise sqlite3.DatabaseError(f'the sum is wrong on {client}')

    def step(self):
        key = self.chance.getrandbits(60)
        try:
            with self.connect(self.client) as db:
                db.execute('pragma synchronous=extra')
                for _ in range(self.chance.choice([0, 10])):  # the mount may take the lock delegation
                    self.judge_sum(self.client, db)
                db.execute('begin immediate')
                self.judge_sum(self.client, db)
                for sign in 1, -1:
                    db.execute('update account set money = money + ? where id = ?', (sign * (key % 99), self.chance.randrange(self.ACCOUNTS)))
                db.execute('insert into done values (?)', (key,))
                db.execute('commit')
            self.committed[key] = self.known = time.time()
        except sqlite3.OperationalError as error:
            raise Expected if error.sqlite_errorname == 'SQLITE_BUSY' else OSError(errno.EIO, error.sqlite_errorname)
        except sqlite3.DatabaseError as error:
            # SQLite calls the database malformed, too, when a read fails with EIO: in a long outage, or at a rotten block.
            if time.time() > self.step_begun.value + CALL_LIMIT_S or read(self.path(self.client, 'db')) is None:
                raise OSError(errno.EIO, str(error))
            self.finding(error, since=self.known)
            self.stopping.wait(30)

    def verify(self, client):
        with self.connect(client) as db:
            self.judge_sum(client, db)
            if (verdict := db.execute('pragma integrity_check').fetchone()) != ('ok',):
                self.finding(f'the database is malformed on {client}:', verdict)
            if lost := self.committed.keys() - {key for key, in db.execute('select id from done')}:
                self.finding(f'{len(lost)} commits are missing on {client}', since=min(self.committed[key] for key in lost))


class Counter(Workload):
    """One of several hosts that raise a number in one file, under the lock of another. No number is written twice."""
    pause_s = 0.05
    THINK_S = 0.3
    highest = multiprocessing.RawValue('q')  # that any host has synced

    def judge(self, client, top):
        highest, number = self.highest.value, int(read('number', top) or 0)
        if number < highest:
            self.finding(f'the number has fallen from {highest} to {number} on {client}', since=self.step_begun.value)
        return number

    def step(self):
        with opened(self.path(self.client), os.O_RDONLY) as top, opened('lock', os.O_RDWR | os.O_CREAT, top) as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            number = self.judge(self.client, top) + 1
            time.sleep(self.THINK_S)
            with opened(f'new on {self.client}', os.O_WRONLY | os.O_CREAT | os.O_TRUNC, top) as fd:
                write(fd, b'%d' % number)
                os.fsync(fd)
            highest = self.highest.value
            os.rename(f'new on {self.client}', 'number', src_dir_fd=top, dst_dir_fd=top)
            os.fsync(top)
            if number <= highest:
                self.finding(f'without its lock it has put {number} over {highest}', since=self.step_begun.value)
            self.highest.value = max(number, self.highest.value)

    def verify(self, client):
        with opened(self.path(client), os.O_RDONLY) as top:
            self.judge(client, top)


class Mirror(Workload):
    """`cairn sync` into a quota that is nearly full, `cairn cp` out of it, and a look through the other host's mount."""
    PUT_SIZES = 10, 9000, 20000
    pause_s = 2
    hang_s = 400

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.source, self.copy = f'{self.site.work}/source', f'{self.site.work}/restored'
        self.model, self.known = None, 0  # None while a sync has not ended

    def prepare(self):
        os.mkdir(self.source)

    def tool(self, *words):
        self.doing = words[0]
        done = self.site.admin.cairn(*words, limit_s=self.hang_s, is_quiet=True)
        if done.returncode != 0:
            raise OSError(errno.ETIMEDOUT if done.returncode == TIMED_OUT else errno.EIO, done.stdout[-200:])

    @staticmethod
    def digests(directory):
        with opened(directory, os.O_RDONLY) as top:
            return {name: hashlib.sha1(read(name, top) or b'').hexdigest() for name in os.listdir(top)}

    def judge(self, directory):
        if different := self.digests(directory).items() ^ self.model.items():
            self.finding(directory, 'differs:', sorted(different)[:4], since=self.known)

    def step(self):
        for _ in range(6):
            with open(f'{self.source}/{self.chance.randrange(30)}', 'wb') as file:
                file.write(self.chance.randbytes(self.chance.choice([10, 9000, 200000, 1200000])))
        for name in range(30, 70):  # enough for puts (tools/copy/put.c)
            with open(f'{self.source}/{name}', 'wb') as file:
                file.write(self.chance.randbytes(self.chance.choice(self.PUT_SIZES)))
        paths = sorted(glob.glob(f'{self.source}/*'))
        self.chance.shuffle(paths)
        os.unlink(paths.pop())
        while sum(map(os.path.getsize, paths)) > MIRROR_QUOTA - 2 * 1200000:  # a file needs room beside its old version
            os.unlink(paths.pop())
        self.model, self.known = None, time.time()
        self.tool('sync', '-q', '--max-delete', 999, self.source, f'cairn:/{self.directory}')
        self.model = self.digests(self.source)
        shutil.rmtree(self.copy, ignore_errors=True)
        self.tool('cp', '-rq', f'cairn:/{self.directory}', self.copy)
        self.judge(self.copy)
        self.judge(self.path(self.site.clients[0]))

    def verify(self, client):
        if self.model is not None:
            self.judge(self.path(client))


class Clones(Workload):
    """Files are cloned, overwritten in place and removed, each step on either host."""
    SIZE, SECTOR, FILES_MAX = (1 << 20) + 700, 512, 6
    pause_s = 0.7

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.model = {}  # name -> the digests that it may have, and since when. After a failed write it has two, and is not written again
        self.host = self.top = None

    @staticmethod
    def digest(data):
        return None if data is None else hashlib.sha1(data).hexdigest()

    def judge(self, path, digests, since):
        data = read(path, self.top)
        if self.digest(data) not in digests:
            self.finding(f'{path} on {self.host} is', 'missing' if data is None else f'wrong: {len(data)} bytes, {data.count(0)} zeros', since=since)
            raise Expected
        return data

    @contextlib.contextmanager
    def new_file(self, digests):
        name = f'{self.chance.getrandbits(48):x}'
        with opened(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, self.top) as fd:
            yield fd
            os.fsync(fd)
        os.fsync(self.top)
        self.model[name] = digests, self.step_begun.value

    def clone_path(self, path, digests):
        with opened(path, os.O_RDONLY, self.top) as source, self.new_file(digests) as fd:
            while os.copy_file_range(source, fd, self.SIZE):
                pass

    def create(self, _):
        data = self.chance.randbytes(self.SIZE)
        with self.new_file({self.digest(data)}) as fd:
            write(fd, data)

    def clone(self, name):
        self.clone_path(name, self.model[name][0])

    def overwrite(self, name):
        digests, since = self.model[name]
        old, sector = self.judge(name, digests, since), self.chance.randbytes(self.SECTOR)
        at = self.chance.randrange(self.SIZE // self.SECTOR) * self.SECTOR
        new = {self.digest(old[:at] + sector + old[at + self.SECTOR:])}
        with opened(name, os.O_WRONLY, self.top) as fd:
            self.model[name] = digests | new, since
            must_fit(os.pwrite(fd, sector, at), sector)
            self.chance.choice([os.fsync, os.fdatasync])(fd)
        self.model[name] = new, self.step_begun.value

    def remove(self, name):
        self.judge(name, *self.model[name])
        del self.model[name]
        if self.chance.randrange(4):  # or the trash would keep each reference
            with opened(name, os.O_WRONLY | os.O_TRUNC, self.top):
                pass
        os.unlink(name, dir_fd=self.top)

    STEPS = clone, overwrite, overwrite

    def step(self):
        sure = [name for name, (digests, _) in self.model.items() if len(digests) == 1]
        step, name = (self.chance.choice(self.STEPS), self.chance.choice(sure)) if sure else (Clones.create, None)
        if len(sure) > self.FILES_MAX:
            step = Clones.remove
        self.host = self.chance.choice(self.site.clients)
        self.doing = f'{step.__name__} {name} on {self.host}'
        with opened(self.path(self.host), os.O_RDONLY) as self.top:
            step(self, name)

    def everything(self):
        return self.model

    def verify(self, client):
        self.host = client
        with opened(self.path(client), os.O_RDONLY) as self.top:
            for path, known in self.everything().items():
                with contextlib.suppress(Expected):
                    self.judge(path, *known)

    def tidy(self):
        for name in set(os.listdir(self.path(self.site.admin))) - self.model.keys():
            os.unlink(self.path(self.site.admin, name))


class Snapshots(Clones):
    """The same under snapshots. The oldest stay to the end. Only synced files are compared: a snapshot is as durable as a close."""
    OLD_COUNT, SNAPSHOTS_MAX = 3, 6

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.snapshots, self.number = {}, 0  # number -> the model of that moment

    def tool(self, verb, *words):
        """A fault may stop any pause. verdict.snapshots_go takes one without faults, and removes what failed commands have left."""
        if self.site.admin.cairn('snapshot', verb, f'cairn:/{self.directory}', *words).returncode != 0:
            raise Expected

    def snapshot(self, _):
        if len(self.snapshots) == self.SNAPSHOTS_MAX:
            number = self.chance.choice(list(self.snapshots)[self.OLD_COUNT:])
            del self.snapshots[number]
            self.tool('rm', number, '--yes')
        else:
            self.number += 1
            self.tool('create', self.number)
            self.snapshots[self.number] = dict(self.model)

    def everything(self):
        return self.model | {f'.snap/{number}/{name}': known for number, model in self.snapshots.items() for name, known in model.items()}

    def put_back(self, _):
        path, (digests, since) = self.chance.choice(list(self.everything().items()))
        self.judge(path, digests, since)
        if len(digests) == 1:
            self.clone_path(path, digests)

    STEPS = *Clones.STEPS, *Clones.STEPS, put_back, snapshot

    def step(self):
        """The second step is a snapshot, so one is older than all faults."""
        if self.model and not self.snapshots:
            self.snapshot(None)
        else:
            super().step()


# The class, its directory, and the number of its client if it keeps to one.
WORKLOADS = [
    (Files, 'a'),
    (Files, 'b'),
    (Limited, 'quota'),
    (Trees, 'trees'),
    (Image, 'image'),
    (Sparse, 'sparse', 0),
    (Appends, 'log', 0),
    (Appends, 'log', 1),
    (Bank, 'bank', 0),
    (Bank, 'bank', 1),
    (Counter, 'counter', 0),
    (Counter, 'counter', 1),
    (Mirror, 'mirror'),
    (Clones, 'clones'),
    (Snapshots, 'snapshots'),
]
DIRECTORIES = sorted({row[1] for row in WORKLOADS})
