"""The steps of t0170 that need more than a shell."""
import concurrent.futures, mmap, os, sqlite3

import deadline
from chunk_files import Chunk
from frozen import (BLOCK, FIRST, MIB, MOUNTS, PUNCH, RESERVE, SECOND, WORK, ZERO, clone, copies_of, copy_range, fallocate, opened, patched, put,
                    read, run_step, stored, write)

SIZE = MIB + 100


def store_in_mapping(fd):
    with mmap.mmap(fd, BLOCK) as mapping:
        mapping[5:8] = b'new'
        mapping.flush()


CHANGES = {
    'write': lambda fd: write(fd, b'new', 5000),
    'append': lambda fd: write(fd, b'new', SIZE),
    'gap': lambda fd: write(fd, b'new', SIZE + 9000),
    'trim': lambda fd: os.ftruncate(fd, 5000),
    'trim-and-grow': lambda fd: (os.ftruncate(fd, 5000), os.ftruncate(fd, SIZE)),
    'trim-and-gap': lambda fd: (os.ftruncate(fd, 5000), write(fd, b'new', 20000)),
    'punch': lambda fd: fallocate(fd, PUNCH, 100, 9000),
    'zero': lambda fd: fallocate(fd, ZERO, 100, 9000),
    'reserve': lambda fd: fallocate(fd, RESERVE, 0, SIZE + 9000),
    'mapping': store_in_mapping,
}


def versions_stay():
    """The source is open since before the clone, so its mount has an old chunk map. A local file is the model."""
    def states():
        return [(chunk.version, chunk.contents()) for chunk in map(Chunk, copies)]

    for name, change in CHANGES.items():
        data = put(f'{WORK}/{name}', os.urandom(SIZE))
        with opened(f'{FIRST}/{name}') as source:
            write(source, data)
            os.fsync(source)
            copies = sorted(copies_of(source))
            before = states()
            for kind in 'kept', 'changed':
                clone(f'{SECOND}/{name}', f'{SECOND}/{name}.{kind}')
            with opened(f'{SECOND}/{name}.changed') as target, opened(f'{WORK}/{name}') as model:
                for fd in source, target, model:
                    change(fd)
                    os.fsync(fd)
        assert copies and states() == before, name
        assert stored(f'{name}.kept') == data, name
        assert stored(name) == stored(f'{name}.changed') == read(f'{WORK}/{name}'), name


def unsynced_source():
    for number, mount in enumerate(MOUNTS):
        name, data = f'unsynced{number}', os.urandom(SIZE)
        with opened(f'{FIRST}/{name}') as fd:
            write(fd, data)
            clone(f'{mount}/{name}', f'{mount}/{name}.clone')
            write(fd, b'later')
        assert stored(f'{name}.clone') == data and stored(name) == patched(data, 0, b'later'), mount


def crosswise():
    """Each file is the target of one program, and the source of the other. All bytes that either writes are those of `data`."""
    def copy(mount, source, target):
        with opened(f'{mount}/{source}') as old, opened(f'{mount}/{target}') as new:
            for _ in range(10):
                os.ftruncate(new, 0)
                size = copy_range(old, new, os.fstat(old).st_size)
                assert os.fstat(new).st_size == size
                if size < SIZE:
                    write(new, data)
                assert os.pread(new, SIZE, 0) == data

    data = put(f'{FIRST}/x', put(f'{FIRST}/y', os.urandom(SIZE)))
    for other in MOUNTS:
        with concurrent.futures.ThreadPoolExecutor() as pool:
            for program in pool.submit(copy, FIRST, 'x', 'y'), pool.submit(copy, other, 'y', 'x'):
                program.result(timeout=deadline.patiently(120))


def open_database():
    db = sqlite3.connect(f'{FIRST}/db', isolation_level=None)
    db.execute(f'create table t as select randomblob({SIZE}) as value')
    for count, mount in enumerate(MOUNTS * 2, 1):
        clone(f'{mount}/db', f'{mount}/db{count}')
        db.execute('insert into t values (1)')
    for count, name in enumerate(('db1', 'db2', 'db3', 'db4', 'db'), 1):
        other = sqlite3.connect(f'{SECOND}/{name}')
        assert other.execute('pragma integrity_check').fetchall() == [('ok',)], name
        assert other.execute('select count(*) from t').fetchall() == [(count,)], name


run_step(globals())
