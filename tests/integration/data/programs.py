"""Real programs that work through power cuts, and what they must find afterwards.

usage: programs.py setup|run|judge DIRECTORY NOTES
NOTES is on another disk. It has what each program has begun, and what was called durable. `run` ends when NOTES/stop exists, and
each program has succeeded once more. It fails if any call has failed. If NOTES/stop exists, the programs' host has kept its power, so
`judge` expects all that they have written. It also syncs what it has found: that must outlast the next cut.
"""
import contextlib
import glob
import itertools
import multiprocessing
import os
import random
import shutil
import sqlite3
import subprocess
import sys
import tarfile
import time

action, top, notes = sys.argv[1:]
IS_LOCAL = bool(os.environ.get('LOCAL'))
os.environ.update(GIT_CONFIG_GLOBAL='/dev/null', GIT_CONFIG_NOSYSTEM='1', EMAIL='t@example.org', GIT_AUTHOR_NAME='t', GIT_COMMITTER_NAME='t')


def shell(command):
    done = subprocess.run(['bash', '-c', command], cwd=top, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors='replace', check=False)
    if done.returncode != 0:
        raise OSError(f'{command[-60:]}: {done.stdout[-400:]}')
    return done.stdout


def read(path):
    with open(path, 'rb') as file:
        return file.read()


def is_stopped():
    return os.path.exists(f'{notes}/stop')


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
            is_last = is_stopped()
            self.note('begun', n)
            self.note('durable' if self.step(n) else 'done', n)
            if is_last:
                return
            time.sleep(random.uniform(0, 2 * self.pause_s))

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
        return is_synced or not IS_LOCAL  # Cairn syncs at the close

    def judge(self):
        old, text = read(f'{self.notes}.old'), read(self.path)
        assert text.startswith(old), 'lines of earlier rounds have changed'
        lines = {n: f'{self.line(n)}\n'.encode() for n in self.noted('begun')[1:]}
        new = text[len(old):]
        if IS_LOCAL and b'\0' in new:  # ext4 may store the size before the rest of the last block
            print(f'{self.name} has zeros')
            new = new[:new.index(0)]
        assert b''.join(lines.values()).startswith(new), 'it is no prefix of its lines'
        last = max(self.noted('begun' if is_stopped() else 'durable'), default=0)
        assert new.startswith(b''.join(line for n, line in lines.items() if n <= last)), f'lines up to {last} are lost'
        self.setup()
        assert read(self.path) == text + b'after the boot\n', 'an append is lost'


class OpenLog(Log):
    """It is neither synced nor closed, so each cut meets lines that only the mount has."""
    pause_s = 0.05
    fd = None

    def run(self):
        self.fd = os.open(self.path, os.O_WRONLY | os.O_APPEND)
        super().run()
        os.close(self.fd)

    def step(self, n):
        os.write(self.fd, f'{self.line(n)}\n'.encode())


class Delivery(Program):
    """Each step brings new files from another disk, and never syncs them. `how` is the command, which gets them as an archive, too."""
    pause_s = 0.4

    @staticmethod
    def files(n):
        return {str(k): random.Random(f'{n} {k}').randbytes(size) for k, size in enumerate((1, 700, 5000, 9000, 70000, 300000))}

    def setup(self):
        shell(f'rm -rf {self.name} && mkdir {self.name} && sync .')

    def step(self, n):
        source = f'{self.notes}.source'
        os.makedirs(source, exist_ok=True)
        with tarfile.open(f'{source}.tar', 'w') as archive:
            for name, data in self.files(n).items():
                with open(f'{source}/{name}', 'wb') as file:
                    file.write(data)
                archive.add(file.name, name)
        shell(f'source={source} && mkdir {self.name}/{n} && cd {self.name}/{n} && {self.how}')

    def judge(self):
        found = {n: {os.path.basename(path): read(path) for path in glob.glob(f'{self.path}/{n}/*')} for n in self.noted('begun')[1:]}
        self.setup()
        wrong = [f'{n}/{name}' for n in found for name, data in found[n].items() if not self.files(n)[name].startswith(data)]
        assert not wrong, f'{wrong} have other bytes'
        short = [f'{n}/{name}' for n in found for name, data in found[n].items() if data != self.files(n)[name]]
        assert len(short) <= 1 or IS_LOCAL, f'{short} are short, although each was closed before the next was created'
        assert not is_stopped() or all(files == self.files(n) for n, files in found.items()), 'files are missing or short'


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
        assert not is_stopped() or text == self.text(begun[-1]), 'the last edit is lost'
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
        lost = set(self.noted('durable', 'done' if is_stopped() else '')) - set(map(int, shell(f'git -C {self.name} log --format=%s').split()))
        assert not lost, f'commits {lost} are lost'
        self.step(self.noted('begun')[-1])


class DefaultRepository(Repository):
    """Git with its defaults syncs no loose object. On a local disk its breaks are only counted."""
    may_break = IS_LOCAL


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
        db = self.connection = self.connection or self.connect()
        db.executescript(f'BEGIN; INSERT INTO rows VALUES ({n}, randomblob({n * 7919 % 9000})); UPDATE total SET count = count + 1; COMMIT')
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
    if isinstance(program, (Log, Edited, Delivery, DefaultRepository)):
        program.start_over(program.noted('begun')[-1])
    return is_right or program.may_break


programs = [OpenLog('log-open'), Log('log-never', 0), Log('log-often', 0.4), Edited('sed'), Delivery('mv', 'mv $source/* .'),
            Delivery('tar', 'tar xf $source.tar'), Repository('git-fsync', 'all'), DefaultRepository('git-default'),
            Database('sqlite-delete', 'DELETE'), Database('sqlite-wal', 'WAL')]
if action == 'setup':
    for each in programs:
        each.setup()
        each.start_over(0)
elif action == 'run':
    processes = [multiprocessing.Process(target=each.run) for each in programs]
    for each in processes:
        each.start()
    sys.exit(any([each.join() or each.exitcode for each in processes]))
else:
    sys.exit(not all(list(map(judge, programs))))
