"""Workloads of real programs, and of their habits: rm, SQLite, a lock file, and the tool."""
import contextlib, errno, fcntl, glob, hashlib, multiprocessing, os, shutil, sqlite3, subprocess, tempfile, time

import blame, excuses
from machines import TIMED_OUT
from . import trash
from .base import CommandFailed, Expected, Workload, opened, read, write

SYNC_QUOTA = 6 << 20


class Trees(Workload):
    """One host removes a tree, and either host restores it. A restore that says 0 has brought back exactly what that command removed."""
    pause_s = 1
    hang_s = 400
    COMMANDS = 'rm -r "$0"', 'find "$0" -delete', 'set -o pipefail; find "$0" -type f | xargs -n 3 rm'

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.number, self.model, self.known = 0, {}, 0  # the model has the synced files
        self.left = {}  # number -> (model, when), of the trees whose step has failed. The next step begins another tree

    def judge(self, client, model):
        with opened(self.path(client, self.number), os.O_RDONLY) as top:
            seen = {}
            for directory in 'ab':
                with opened(directory, os.O_RDONLY, top) as fd:
                    seen |= {f'{directory}/{name}': read(name, fd, is_cold=True) for name in os.listdir(fd)}
        if seen != model:
            self.finding(f'tree {self.number} on {client} differs:', sorted({name for name, _ in seen.items() ^ model.items()}), since=self.known)

    def change(self, top, model):
        """Leaves an older removal in the trash, too."""
        if model:
            os.unlink(f'{self.number}/{model.popitem()[0]}', dir_fd=top)
        else:
            for directory in '', 'a', 'b':
                os.mkdir(f'{self.number}/{directory}', dir_fd=top)
        while len(model) < 8:
            name = f'{self.chance.choice("ab")}/{self.chance.randrange(10)}'
            data = self.chance.randbytes(self.chance.randrange(9000))
            model.pop(name, None)
            with opened(f'{self.number}/{name}', os.O_WRONLY | os.O_CREAT | os.O_TRUNC, top) as fd:
                write(fd, data)
                os.fsync(fd)
            model[name] = data

    def remove_and_restore(self):
        remover, restorer = self.chance.choices(self.site.clients, k=2)
        self.doing = self.chance.choice(self.COMMANDS)
        with opened(self.path(remover), os.O_RDONLY) as top:
            self.change(top, self.model)
            done = subprocess.run(['bash', '-c', self.doing, self.path(remover, self.number)], capture_output=True, text=True)
            if done.returncode != 0:
                raise OSError(errno.ENOSPC if 'No space left' in done.stderr else errno.EIO, done.stderr[-200:])
            os.fsync(top)
        trash.restore(self, restorer, self.number, self.known)
        self.judge(remover, self.model)

    def step(self):
        self.known = time.time()
        try:
            self.remove_and_restore()
        except (OSError, Expected):
            self.left[self.number], self.model = (self.model, self.known), {}
            self.number += 1
            raise

    def verify(self, client):
        """Each synced file of a tree that was left is in its place, or in the trash."""
        if self.model:
            self.judge(client, self.model)
        removed = {}
        for number, (model, since) in self.left.items():
            for name, data in model.items():
                if (seen := read(self.path(client, f'{number}/{name}'))) is None:
                    removed[f'{number}/{name}'] = len(data), since
                elif seen != data:
                    self.finding(f'{number}/{name} on {client} is wrong', since=since)
        if client is self.site.admin:
            trash.verify(self, removed)


class Bank(Workload):
    """One of several hosts that move money in one SQLite database, with a rollback journal."""
    ACCOUNTS = 200
    pause_s = 0.1

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.committed, self.known = {}, time.time()

    @staticmethod
    def connect(directory, mode='rw'):
        return contextlib.closing(sqlite3.connect(f'file:{directory}/db?mode={mode}', uri=True, timeout=30, isolation_level=None))

    def prepare(self):
        with self.connect(self.path(self.client), 'rwc') as db:
            db.executescript(f'''begin; create table if not exists done (id); create table if not exists account (id primary key, money, pad);
                with recursive n(i) as (select 0 union select i + 1 from n where i < {self.ACCOUNTS - 1})
                insert or ignore into account select i, 0, zeroblob(500) from n; commit''')

    def judge_sum(self, where, db):
        if db.execute('select sum(money), count(*) from account').fetchone() != (0, self.ACCOUNTS):
            self.finding(f'the sum is wrong {where}', since=self.known)

    def is_readable(self):
        with contextlib.suppress(OSError):
            return read(self.path(self.client, 'db')) is not None
        return False

    def step(self):
        key = self.chance.getrandbits(60)
        try:
            with self.connect(self.path(self.client)) as db:
                db.execute('pragma synchronous=extra')
                for _ in range(self.chance.choice([0, 10])):  # the mount may take the lock delegation
                    self.judge_sum(f'on {self.client}', db)
                db.execute('begin immediate')
                self.judge_sum(f'on {self.client}', db)
                for sign in 1, -1:
                    db.execute('update account set money = money + ? where id = ?', (sign * (key % 99), self.chance.randrange(self.ACCOUNTS)))
                db.execute('insert into done values (?)', (key,))
                db.execute('commit')
            self.committed[key] = self.known = time.time()
        except sqlite3.OperationalError as error:
            if error.sqlite_errorname != 'SQLITE_BUSY':
                raise OSError(errno.ENOSPC if error.sqlite_errorname == 'SQLITE_FULL' else errno.EIO, error.sqlite_errorname)
            excuses.demand('database_busy' if blame.faulty(self.step_begun.value) else None, self.name, error, since=self.step_begun.value)
            raise Expected
        except sqlite3.DatabaseError as error:
            # SQLite calls the database malformed, too, when a read fails with EIO, as at a rotten block.
            if not self.is_readable():
                excuses.grant('database_unreadable', self.name, error)
                raise OSError(errno.EIO, str(error))
            self.finding(error, since=self.known)
            self.stopping.wait(30)

    def judge(self, where, directory, committed):
        with self.connect(directory) as db:
            self.judge_sum(where, db)
            if (verdict := db.execute('pragma integrity_check').fetchone()) != ('ok',):
                self.finding(f'the database is malformed {where}:', verdict)
            if lost := set(committed) - {key for key, in db.execute('select id from done')}:
                self.finding(f'{len(lost)} commits are missing {where}', since=min(self.committed[key] for key in lost))

    def judge_snapshot(self, top, snapshot):
        """It looks as after a crash. SQLite rolls the journal back in a copy."""
        with tempfile.TemporaryDirectory(dir=self.site.work) as copy:
            for name in os.listdir(top):
                with open(f'{copy}/{name}', 'wb') as file:
                    file.write(read(name, top))
            try:
                self.judge(f'in {snapshot.name}', copy, [key for key, when in self.committed.items() if when < snapshot.begun])
            except sqlite3.Error as error:
                self.finding(f'in {snapshot.name}:', error, since=snapshot.begun)

    def verify(self, client):
        self.judge(f'on {client}', self.path(client), self.committed)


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


class Sync(Workload):
    """`cairn sync` into a quota that is nearly full, `cairn cp` out of it, and a look through the other host's mount."""
    PUT_SIZES = 10, 9000, 20000
    pause_s = 2
    hang_s = 400

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.source, self.copy = f'{self.site.work}/source', f'{self.site.work}/restored'
        self.model, self.known = {}, 0  # name -> the digests that it may have; None stands for no file
        self.is_sure = True             # the last sync has ended

    def prepare(self):
        os.mkdir(self.source)

    def tool(self, *words):
        self.doing = words[0]
        done = self.site.admin.cairn(*words, limit_s=self.hang_s, is_quiet=True)
        if done.returncode != 0:
            raise CommandFailed(self.site.admin, errno.ETIMEDOUT if done.returncode == TIMED_OUT else errno.EIO, done.stdout[-200:])

    @staticmethod
    def digests(directory, is_cold=False):
        with opened(directory, os.O_RDONLY) as top:
            files = {name: read(name, top, is_cold) for name in os.listdir(top)}
        return {name: hashlib.sha1(data).hexdigest() for name, data in files.items() if data is not None}

    def judge(self, directory):
        """A sync that has failed may leave temporary names."""
        seen = self.digests(directory, is_cold=directory != self.copy)
        names = self.model.keys() | (seen.keys() if self.is_sure else set())
        if wrong := sorted(name for name in names if seen.get(name) not in self.model.get(name, {None})):
            self.finding(directory, 'differs:', [(name, seen.get(name), self.model.get(name)) for name in wrong[:4]], since=self.known)

    def sync(self):
        """Meanwhile a file that changes is old, new or absent: the tool removes it first if the quota has no room for both."""
        new = self.digests(self.source)
        for name in self.model.keys() | new.keys():
            if self.model.setdefault(name, {None}) != {new.get(name)}:
                self.model[name] |= {new.get(name), None}
        self.is_sure, self.known = False, time.time()
        self.tool('sync', '-q', '--delete', '--max-delete', 999, self.source, f'cairn:/{self.directory}')
        self.model, self.is_sure = {name: {digest} for name, digest in new.items()}, True

    def step(self):
        self.doing = 'look'
        self.judge(self.path(self.site.clients[0]))
        for _ in range(6):
            with open(f'{self.source}/{self.chance.randrange(30)}', 'wb') as file:
                file.write(self.chance.randbytes(self.chance.choice([10, 9000, 200000, 1200000])))
        for name in range(30, 70):  # enough for puts (transfer/put.c)
            with open(f'{self.source}/{name}', 'wb') as file:
                file.write(self.chance.randbytes(self.chance.choice(self.PUT_SIZES)))
        paths = sorted(glob.glob(f'{self.source}/*'))
        self.chance.shuffle(paths)
        os.unlink(paths.pop())
        while sum(map(os.path.getsize, paths)) > SYNC_QUOTA - 2 * 1200000:  # a file needs room beside its old version
            os.unlink(paths.pop())
        self.sync()
        shutil.rmtree(self.copy, ignore_errors=True)
        self.tool('cp', '-rq', f'cairn:/{self.directory}', self.copy)
        self.judge(self.copy)

    def verify(self, client):
        self.judge(self.path(client))
