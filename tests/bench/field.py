#!/usr/bin/env python3
"""Jobs that research sites ask about, for any mounted file system. Each prints "job seconds operations-a-second".

usage: field.py JOB DIR... [-n COUNT] [-p PROCESSES] [--size BYTES] [--order shuffled|sorted|listed]

Several DIRs are one directory, seen through several mounts. Process i works on mount i modulo their number.
  hard-create, hard-stat, hard-read, hard-remove   the pattern of IO500's mdtest-hard: files of 3,901 bytes in one directory.
                                                   Each later phase takes the files of a process on another mount
  shared-write, shared-read                        the pattern of ior-hard: interleaved records of 47,008 bytes in one file
  data-make, epoch                                 a training set in 10 directories; one pass over it, after a listing
  create, rename, unlink                           empty files, a directory for each process
  overwrite                                        4 KiB at random places of 16 MiB, each with fsync (--order sorted: fdatasync)
  imports                                          Python imports the modules in $MODULES from DIR
  pgbench                                          PostgreSQL in DIR/pg: COUNT transactions for each process; pgbench-make first.
                                                   Set PGBIN to the directory of initdb. As root it runs as the user postgres
Mount anew before a job that needs empty caches. Contents are checked.
"""
import argparse
import os
import random
import shutil
import subprocess
import sys
import time

RECORD, HARD_SIZE = 47008, 3901


def content(number, size):
    return (b'%015d\n' % number * (size // 16 + 1))[:size]


def put(path, data):
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644)
    if data:
        assert os.write(fd, data) == len(data)
    os.close(fd)


def check(path, number, size):
    with open(path, 'rb') as f:
        assert f.read() == content(number, size), path


def sync(path):
    fd = os.open(path, os.O_RDONLY)
    os.fsync(fd)
    os.close(fd)


def own(a, rank):
    return range(rank % a.p, a.n, a.p)


def hard(a, rank, at):
    for i in own(a, rank + {'hard-create': 0, 'hard-stat': 1, 'hard-read': 1, 'hard-remove': 1}[a.job]):
        path = f'{at}/hard/f{i}'
        if a.job == 'hard-create':
            put(path, content(i, HARD_SIZE))
        elif a.job == 'hard-stat':
            assert os.stat(path).st_size == HARD_SIZE, path
        elif a.job == 'hard-read':
            check(path, i, HARD_SIZE)
        else:
            os.unlink(path)
    sync(f'{at}/hard')


def shared(a, rank, at):
    writes = a.job == 'shared-write'
    fd = os.open(f'{at}/shared', os.O_WRONLY if writes else os.O_RDONLY)
    for i in own(a, rank + (not writes)):
        if writes:
            assert os.pwrite(fd, content(i, RECORD), i * RECORD) == RECORD
        else:
            assert os.pread(fd, RECORD, i * RECORD) == content(i, RECORD), i
    if writes:
        os.fsync(fd)
    os.close(fd)


def data_make(a, rank, at):
    for i in own(a, rank):
        put(f'{at}/data/{i % 10}/{i:08}', content(i, a.size))
    sync(f'{at}/data')


def epoch(a, rank, at):
    for name in a.names[rank::a.p]:
        check(f'{at}/data/{name}', int(name[2:]), a.size)


def names(a, rank, at):
    for i in own(a, rank):
        old, new = f'{at}/names{rank}/f{i}', f'{at}/names{rank}/g{i}'
        put(old, b'') if a.job == 'create' else os.rename(old, new) if a.job == 'rename' else os.unlink(new)
    sync(f'{at}/names{rank}')


def overwrite(a, rank, at):
    fd = os.open(f'{at}/blocks', os.O_WRONLY)
    for i in own(a, rank):
        os.pwrite(fd, content(i, 4096), random.randrange(4096) * 4096)
        os.fdatasync(fd) if a.order == 'sorted' else os.fsync(fd)
    os.close(fd)


def imports(a, rank, at):
    subprocess.check_call([sys.executable, '-B', '-s', '-c', 'import ' + ','.join(os.environ['MODULES'].split())],
                          env={**os.environ, 'PYTHONPATH': at}, cwd='/')


def postgres(a):
    user = 'postgres' if os.getuid() == 0 else None
    data = f'{a.dirs[0]}/pg'

    def run(program, *words):
        subprocess.check_call([os.path.join(os.environ.get('PGBIN', ''), program), *words], user=user, cwd='/',
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    if a.job == 'pgbench-make':
        os.mkdir(data, 0o700)
        if user:
            shutil.chown(data, user)
        run('initdb', '-A', 'trust', data)
    run('pg_ctl', '-D', data, '-w', '-t', '300', '-o', f"-c listen_addresses= -k @field{os.getpid()}", 'start')
    try:
        began = time.monotonic()
        words = ['-i', '-s', '2'] if a.job == 'pgbench-make' else ['-n', '-c', str(a.p), '-t', str(a.n // a.p)]
        run('pgbench', '-h', f'@field{os.getpid()}', *words, 'postgres')
        return time.monotonic() - began
    finally:
        run('pg_ctl', '-D', data, '-w', '-t', '300', 'stop')


def prepare(a):
    at = a.dirs[0]
    if a.job == 'hard-create':
        os.mkdir(f'{at}/hard')
    elif a.job == 'shared-write':
        put(f'{at}/shared', b'')
    elif a.job == 'data-make':
        for i in range(10):
            os.makedirs(f'{at}/data/{i}')
    elif a.job == 'create':
        for i in range(a.p):
            os.makedirs(f'{at}/names{i}', exist_ok=True)
    elif a.job == 'overwrite' and not os.path.exists(f'{at}/blocks'):
        put(f'{at}/blocks', bytes(16 << 20))
        sync(f'{at}/blocks')
    elif a.job == 'epoch':
        a.names = [f'{d}/{name}' for d in range(10) for name in os.listdir(f'{at}/data/{d}')]
        if a.order != 'listed':
            a.names.sort() if a.order == 'sorted' else random.shuffle(a.names)
        a.n = len(a.names)


def in_processes(a, work):
    prepare(a)
    began = time.monotonic()
    for rank in range(a.p):
        if os.fork() == 0:
            random.seed()
            work(a, rank, a.dirs[rank % len(a.dirs)])
            sys.exit(0)
    if any([os.wait()[1] for _ in range(a.p)]):
        sys.exit(f'{a.job} has failed')
    return time.monotonic() - began


JOBS = {**dict.fromkeys(['hard-create', 'hard-stat', 'hard-read', 'hard-remove'], hard), 'shared-write': shared, 'shared-read': shared,
        'data-make': data_make, 'epoch': epoch, **dict.fromkeys(['create', 'rename', 'unlink'], names), 'overwrite': overwrite,
        'imports': imports, 'pgbench-make': None, 'pgbench': None}
parser = argparse.ArgumentParser(usage=__doc__)
parser.add_argument('job', choices=JOBS)
parser.add_argument('dirs', nargs='+', type=os.path.abspath)
parser.add_argument('-n', type=int, default=2000)
parser.add_argument('-p', type=int)
parser.add_argument('--size', type=int, default=100 << 10)
parser.add_argument('--order', choices=['shuffled', 'sorted', 'listed'], default='shuffled')
args = parser.parse_args()
args.p = args.p or len(args.dirs)
seconds = in_processes(args, JOBS[args.job]) if JOBS[args.job] else postgres(args)
print(f'{args.job} {seconds:.2f} {args.n / seconds:.0f}')
