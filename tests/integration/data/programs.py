"""Real programs that work until the power fails, and what they must find afterwards.

usage: programs.py setup|run|judge DIRECTORY NOTES
NOTES is on another disk. It has what each program has begun, and what was called durable. `run` ends when NOTES/stop exists, and
each program has succeeded once more. `judge` also syncs what it has found: that must outlast the next cut.
"""
import contextlib
import glob
import itertools
import multiprocessing
import os
import random
import shutil
import signal
import sqlite3
import subprocess
import sys
import time

action, top, notes = sys.argv[1:]
os.environ.update(GIT_CONFIG_GLOBAL='/dev/null', GIT_CONFIG_NOSYSTEM='1', EMAIL='t@example.org', GIT_AUTHOR_NAME='t', GIT_COMMITTER_NAME='t')


def shell(command):
    done = subprocess.run(['bash', '-c', command], cwd=top, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors='replace', check=False)
    if done.returncode != 0:
        raise OSError(f'{command[-60:]}: {done.stdout[-400:]}')
    return done.stdout


def read(path):
    with open(path, 'rb') as file:
        return file.read()


class Program:
    """`step(n)` does piece n of the work, and returns True if that has made it durable."""
    pause_s = 0.2
    may_break = False

    def __init__(self, name, how=None):
        self.name, self.how, self.path, self.notes = name, how, f'{top}/{name}', f'{notes}/{name}'

    def note(self, word, n):
        with open(self.notes, 'a', encoding='ascii') as file:
            file.write(f'{word} {n}\n')

    def noted(self, *words):
        return [int(n) for word, n in map(str.split, read(self.notes).decode().splitlines()) if word in words]

    def run(self):
        for n in itertools.count(self.noted('begun')[-1] + 1):
            is_last = os.path.exists(f'{notes}/stop')
            self.note('begun', n)
            try:
                self.note('durable' if self.step(n) else 'done', n)
            except (OSError, sqlite3.Error) as error:
                self.note('failed', n)
                print(f'{self.name}: {error}'.strip(), flush=True)
                is_last = is_last and self.may_break
            if is_last:
                return
            time.sleep(random.uniform(0, 2 * self.pause_s))

    def supervise(self):
        """A program that has mapped a lost end gets SIGBUS. It is started again, as by systemd."""
        while (pid := os.fork()) != 0:
            if (code := os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])) != -signal.SIGBUS:
                sys.exit(code)
            print(f'{self.name}: SIGBUS', flush=True)
        self.run()

    def start_over(self, n):
        with open(self.notes, 'w', encoding='ascii') as file:
            file.write(f'begun {n}\n')


class Log(Program):
    """`how` is the share of the lines that are synced."""

    @staticmethod
    def line(n):
        return f'{n} {"x" * (n * 7919 % 1500)}.'

    def setup(self):
        shell(f'echo after the boot >> {self.name} && sync {self.name} . && cp {self.name} {self.notes}.old')

    def step(self, n):
        is_synced = random.random() < self.how
        shell(f'echo {self.line(n)} >> {self.name}' + f' && sync {self.name}' * is_synced)
        return is_synced

    def judge(self):
        old, text = read(f'{self.notes}.old'), read(self.path)
        assert text.startswith(old), 'lines of earlier rounds have changed'
        lines = {n: f'{self.line(n)}\n'.encode() for n in self.noted('begun')[1:]}
        new = text[len(old):]
        if os.environ.get('LOCAL') and b'\0' in new:  # ext4 may store the size before the rest of the last block
            print(f'{self.name} has zeros')
            new = new[:new.index(0)]
        if os.path.exists(f'{notes}/stop'):  # the writer has gone on behind what was cut off
            shell(f'sync {self.name} || sync {self.name}')  # the first one may report that
            assert new == b''.join(line for line in lines.values() if line in new.splitlines(True)), 'it has other bytes than whole lines'
        else:
            assert b''.join(lines.values()).startswith(new), 'it is no prefix of its lines'
        failed = self.noted('failed')
        for n in self.noted('durable'):  # a sync answers for all lines since the last error
            since = max((f for f in failed if f < n), default=0)
            assert all(line in new for k, line in lines.items() if since < k <= n), f'the sync of line {n} has succeeded for lost lines'
        self.setup()
        assert read(self.path) == text + b'after the boot\n', 'an append is lost'


class Edited(Program):
    @staticmethod
    def text(n):
        return ''.join(f'key{k} = {n}\n' for k in range(1000)).encode()

    def setup(self):
        with open(self.path, 'wb') as file:
            file.write(self.text(0))
        shell(f'sync {self.name} .')

    def step(self, n):
        shell(f"sed -i 's/= .*/= {n}/' {self.name}")

    def judge(self):
        text, begun = read(self.path), self.noted('begun')
        assert text in map(self.text, begun), f'its {len(text)} bytes are neither an old nor the new text'
        self.step(begun[-1])
        shell(f'sync {self.name} .')


class Repository(Program):
    """`how` is core.fsync. Git syncs no directory, and leaves its locks to the user, on any file system."""
    pause_s = 0.4

    def setup(self):
        shutil.rmtree(self.path, ignore_errors=True)
        shell(f'git init -q --template= {self.name}' + (f' && git -C {self.name} config core.fsync {self.how}' if self.how else ''))
        self.step(0)
        shell(f'find {self.name} -exec sync {{}} + && sync .')

    def step(self, n):
        for lock in glob.glob(f'{self.path}/.git/*.lock') + glob.glob(f'{self.path}/.git/refs/heads/*.lock'):
            os.unlink(lock)
        shell(f'cd {self.name} && seq {n} {n + 500} > file{n % 5} && git add . && git -c maintenance.auto=0 commit -q --allow-empty -m {n}' +
              ' && sync .git/refs/heads' * bool(self.how))
        return bool(self.how)

    def judge(self):
        shell(f'git -C {self.name} fsck --full')
        lost = set(self.noted('durable')) - set(map(int, shell(f'git -C {self.name} log --format=%s').split()))
        assert not lost, f'commits {lost} are lost'
        self.step(self.noted('begun')[-1])


class DefaultRepository(Repository):
    """Git with its defaults syncs no loose object. Its breaks are only counted."""
    may_break = True


class Database(Program):
    """`how` is the journal mode. Each transaction adds a row, and counts it in another table."""
    pause_s = 0.1
    connection = None

    def connect(self):
        connection = sqlite3.connect(self.path)
        connection.executescript(f'PRAGMA journal_mode = {self.how}; PRAGMA synchronous = EXTRA; PRAGMA wal_autocheckpoint = 40')
        return connection

    def setup(self):
        with contextlib.closing(self.connect()) as db:
            db.executescript('CREATE TABLE rows (n PRIMARY KEY, data); CREATE TABLE total AS SELECT 0 AS count')

    def step(self, n):
        db, self.connection = self.connection or self.connect(), None
        try:
            db.executescript(f'BEGIN; INSERT INTO rows VALUES ({n}, randomblob({n * 7919 % 9000})); UPDATE total SET count = count + 1; COMMIT')
        except sqlite3.Error:
            db.close()
            raise
        self.connection = db
        return True

    def judge(self):
        with contextlib.closing(self.connect()) as db:
            said = db.execute('PRAGMA integrity_check').fetchall()
            assert said == [('ok',)], said
            rows = {n for n, in db.execute('SELECT n FROM rows')}
            assert db.execute('SELECT count FROM total').fetchone() == (len(rows),), 'a transaction is there in part'
            assert rows >= set(self.noted('durable')), f'transactions {set(self.noted("durable")) - rows} are lost'
            db.executescript('UPDATE total SET count = count')


def judge(program):
    """Returns whether it is right, and prepares its next round."""
    try:
        program.judge()
        is_right = True
    except (AssertionError, OSError, sqlite3.Error) as error:
        print(f'{program.name} is broken: {error}'.strip())
        is_right = False
        if isinstance(program, (Edited, Repository)):
            program.setup()
            program.start_over(0)
    if isinstance(program, (Log, Edited)):
        program.start_over(program.noted('begun')[-1] if is_right or isinstance(program, Log) else 0)
    return is_right or program.may_break


programs = [Log('log-never', 0), Log('log-seldom', 0.05), Log('log-often', 0.4), Edited('sed'), Repository('git-fsync', 'all'),
            DefaultRepository('git-default'), Database('sqlite-delete', 'DELETE'), Database('sqlite-wal', 'WAL')]
if action == 'setup':
    for each in programs:
        each.setup()
        each.start_over(0)
elif action == 'run':
    processes = [multiprocessing.Process(target=each.supervise) for each in programs]
    for each in processes:
        each.start()
    sys.exit(any([each.join() or each.exitcode for each in processes]))
else:
    sys.exit(not all(list(map(judge, programs))))
