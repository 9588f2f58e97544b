#!/usr/bin/env python3
"""What checking costs (docs/internals/benchmarks.md). Needs root. Prints; never fails on a time.

usage: scrub.py BUILD [PART...]
  blocks  GIB of files: a scrub at full speed beside cat of the chunk files; p99 of reads during a scrub at 7 MB/s a disk
  files   FILES files of one byte: seconds and memory of `cairn damage ls`, a backup and a restore
environment: GIB=1 FILES=1000000"""
import glob, os, random, shutil, subprocess, sys, tempfile, time

BUILD = os.path.abspath(sys.argv[1]) if len(sys.argv) > 1 else sys.exit(__doc__)
GIB, FILES = int(os.environ.get('GIB', 1)), int(os.environ.get('FILES', 1000000))


def cairn(*words):
    """Returns the seconds, and the most MiB of the tool and its children."""
    begun = time.monotonic()
    tool = subprocess.Popen([f'{BUILD}/tools/cairn', *words], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    _, status, usage = os.wait4(tool.pid, 0)
    if status != 0:
        sys.exit(f'cairn {words} has failed')
    return time.monotonic() - begun, usage.ru_maxrss >> 10


def read_uncached(paths):
    for path in paths:
        fd = os.open(path, os.O_RDONLY)
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        os.close(fd)
    begun = time.monotonic()
    subprocess.run(['cat', *paths], stdout=subprocess.DEVNULL, check=True)
    return time.monotonic() - begun


def p99_ms(path):
    fd, took = os.open(path, os.O_RDONLY), []
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_RANDOM)
    end = time.monotonic() + 10
    while (begun := time.monotonic()) < end:
        offset = random.randrange(GIB << 18) << 12
        os.pread(fd, 4096, offset)
        took.append(time.monotonic() - begun)
        os.posix_fadvise(fd, offset, 4096, os.POSIX_FADV_DONTNEED)
    os.close(fd)
    return sorted(took)[len(took) * 99 // 100] * 1000


def blocks(work):
    subprocess.run(['dd', 'if=/dev/urandom', f'of={work}/mnt/f', 'bs=1M', f'count={GIB << 10}', 'conv=fsync', 'status=none'], check=True)
    chunks = glob.glob(f'{work}/cluster/c*/data/2-*/*')
    size = sum(map(os.path.getsize, chunks))
    print(f'cat of the chunk files: {size / read_uncached(chunks) / 1e6:.0f} MB/s')
    print(f'cairn scrub --wait: {size / cairn("scrub", "--wait")[0] / 1e6:.0f} MB/s', flush=True)
    os.posix_fadvise(os.open(f'{work}/mnt/f', os.O_RDONLY), 0, 0, os.POSIX_FADV_DONTNEED)
    quiet = p99_ms(f'{work}/mnt/f')
    cairn('config', 'set', 'scrub_every', f'{int(size / 4 / 7e6 / 0.9)}s')
    print(f'p99 of reads of 4 KiB: {quiet:.2f} ms, and {p99_ms(f"{work}/mnt/f"):.2f} ms during a scrub')


def files(work):
    os.mkdir(f'{work}/some')
    for i in range(1000):
        with open(f'{work}/some/{i}', 'w') as file:
            file.write('x')
    cairn('replicas', 'set', '1', f'{work}/mnt')
    for i in range(FILES // 1000):
        cairn('cp', '-r', f'{work}/some', f'cairn:/d{i}')
    print('damage ls: %.1f s, %d MiB' % cairn('damage', 'ls'), flush=True)
    print('backup: %.1f s, %d MiB' % cairn('meta', 'backup', f'{work}/backup'), flush=True)
    cairn('umount', f'{work}/mnt')
    cairn('dev', 'kill', 'm1')
    shutil.rmtree(f'{work}/cluster/m1/data')
    time.sleep(4)  # the leases of the disks
    print('restore: %.1f s, %d MiB' % cairn('meta', 'restore', *glob.glob(f'{work}/backup/*')))


for part in sys.argv[2:] or ('blocks', 'files'):
    work = tempfile.mkdtemp(dir=os.environ.get('BENCH_DIR', '/var/tmp'), prefix='cairn-scrub.')
    os.environ['CAIRN_CLUSTER'] = os.environ['CAIRN_DEV'] = f'{work}/cluster'
    os.mkdir(f'{work}/mnt')
    try:
        cairn('dev', 'up', '--meta', '1', '--mount', f'{work}/mnt')
        {'blocks': blocks, 'files': files}[part](work)
    finally:
        subprocess.run([f'{BUILD}/tools/cairn', 'dev', 'kill', 'all'], stdout=subprocess.DEVNULL)
        subprocess.run(['umount', '-l', f'{work}/mnt'], stderr=subprocess.DEVNULL)
        shutil.rmtree(work)
