"""Workloads of real programs, and of their habits: rm, SQLite, a lock file, and the tool."""
import contextlib, errno, fcntl, glob, hashlib, multiprocessing, os, shutil, sqlite3, subprocess, time

from machines import TIMED_OUT
from .base import CALL_LIMIT_S, Expected, Workload, opened, read, write

MIRROR_QUOTA = 6 << 20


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
