"""The work of t0196.

usage: class_work.py read DIRECTORY [MS]    reads the numbered files, and fails if one takes longer
       class_work.py write DIRECTORY STOP   SQLite in both modes and random calls, all without a pause, until the file STOP exists
"""
import concurrent.futures
import glob
import os
import random
import sqlite3
import sys
import time

action, top, *rest = sys.argv[1:]


def timed(step, items):
    took = []
    for item in items:
        begun = time.monotonic()
        step(item)
        took.append((time.monotonic() - begun) * 1000)
    return sorted(took)


def until_stopped(step):
    took = timed(step, iter(lambda: os.path.exists(rest[0]), True))
    return len(took), f'{len(took)} steps, the longest {took[-1]:.0f} ms'


def read(path):
    with open(path, 'rb') as file:
        assert len(file.read()) == 1 << 20


def database(name, mode):
    db = sqlite3.connect(f'{top}/{name}', isolation_level=None)
    db.executescript(f'pragma journal_mode = {mode}; create table t (data)')
    count, text = until_stopped(lambda _: db.execute('insert into t values (randomblob(200))'))
    assert db.execute('pragma integrity_check').fetchone() == ('ok',) and db.execute('select count(*) from t').fetchone() == (count,)
    return f'SQLite, {mode}: {text}'


def random_calls():
    fd, model = os.open(f'{top}/random', os.O_RDWR | os.O_CREAT), bytearray()

    def step(_):
        at, data = random.randrange(1 << 18), random.randbytes(random.randrange(1, 1 << 15))
        model.extend(bytes(max(0, at - len(model))))
        if random.random() < 0.1:
            os.ftruncate(fd, at)
            del model[at:]
        else:
            os.pwrite(fd, data, at)
            model[at:at + len(data)] = data
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        assert os.pread(fd, 1 << 19, 0) == model
    return f'random calls: {until_stopped(step)[1]}'


if action == 'read':
    times = timed(read, glob.glob(f'{top}/[0-9]*'))
    print(f'median {times[len(times) // 2]:.1f} ms, longest {times[-1]:.1f} ms')
    sys.exit(bool(rest) and times[-1] > int(rest[0]))
with concurrent.futures.ThreadPoolExecutor(3) as pool:
    for work in [pool.submit(database, 'db', 'delete'), pool.submit(database, 'db-with-wal', 'wal'), pool.submit(random_calls)]:
        print(work.result())
