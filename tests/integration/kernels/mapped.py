"""Two hosts share mapped files, while the kernel of host 0 is behind with its write-backs.

usage: mapped.py CASE MOUNT HOST    HOST is 0 or 1, and both run the case at once. Without arguments: the cases.
"""
import contextlib
import ctypes
import fcntl
import itertools
import mmap
import multiprocessing
import os
import statistics
import sys
import time

STRIDE = 8192  # every other page, so that each needs a request of its own
COUNTERS = 64
CASES = []


def case(function):
    CASES.append(function.__name__)
    return function


def opened(name, size):
    file = os.open(f"{directory}/{name}", os.O_RDWR | os.O_CREAT)
    if os.fstat(file).st_size < size:
        os.ftruncate(file, size)
    return file


def begin_write_back(file):
    """As the flusher does, or any program's `sync`. It does not wait for the mount before Linux 6.16."""
    ctypes.CDLL(None).syncfs(file)


def in_turn(rounds):
    """Yields under a lock, alternating with the other host."""
    lock, done = opened("turn", 1), 0
    while done < rounds:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if os.pread(lock, 1, 0)[0] == host:
            yield done
            os.pwrite(lock, bytes([1 - host]), 0)
            done += 1
        fcntl.flock(lock, fcntl.LOCK_UN)
        time.sleep(0.01)


def count(rounds, before=lambda turn: None, after=lambda table: None):
    """Each host adds 1 to each counter in each round. Returns the seconds that the first access of each round took."""
    table, waits = opened("counters", COUNTERS * STRIDE), []
    counters = mmap.mmap(table, 0)
    for turn in in_turn(rounds + 1):
        before(turn)
        began = time.monotonic()
        found = counters[::STRIDE]
        waits.append(time.monotonic() - began)
        wanted = 2 * turn + host * (turn < rounds)
        assert found == bytes([wanted]) * COUNTERS, f"round {turn}: not all are {wanted}: {list(found)}"
        for place in range(0, len(counters) * (turn < rounds), STRIDE):
            counters[place] += 1
        after(table)
    counters.flush()
    return waits


def dirty(mapping, value):
    for place in range(0, len(mapping), STRIDE):
        mapping[place] = value


@contextlib.contextmanager
def beside(step):
    """Another process repeats the step."""
    is_over = multiprocessing.RawValue("b")

    def repeat():
        for number in itertools.takewhile(lambda _: not is_over.value, itertools.count()):
            step(number)

    process = multiprocessing.Process(target=repeat)
    process.start()
    try:
        yield
    finally:
        is_over.value = True
        process.join()
    assert process.exitcode == 0


def behind_an_index(after):
    index = mmap.mmap(opened(f"index{host}", 20 << 20), 0)
    count(2, lambda turn: turn < 2 and dirty(index, turn + 1), after)


@case
def counters_behind_other_write_backs():
    behind_an_index(lambda table: host == 0 and begin_write_back(table))


@case
def counters_behind_a_truncate():
    """The kernel holds write-backs while a truncate waits for the mount."""
    table = opened("counters", COUNTERS * STRIDE)
    with beside(lambda _: os.ftruncate(table, COUNTERS * STRIDE) if host == 0 else time.sleep(0.1)):
        count(10, after=begin_write_back)


@case
def both_progress_under_steady_write_backs():
    """Each host also reads the file that the other one keeps changing."""
    own, other = opened(f"index{host}", 20 << 20), opened(f"index{1 - host}", 20 << 20)
    index = mmap.mmap(own, 0)
    with beside(lambda number: dirty(index, number % 256)), beside(lambda _: (begin_write_back(own), time.sleep(0.05))):
        waits = count(3, after=begin_write_back)
        began = time.monotonic()
        os.pread(other, 1, 0)
        waits.append(time.monotonic() - began)
    print(f"# host {host} has waited {max(waits):.1f} s at most")


@case
def a_time_is_set_after_munmap():
    """Python's own mappings close a descriptor, which waits for the write-backs."""
    file, libc = opened(f"timed{host}", 2 << 20), ctypes.CDLL(None)
    libc.mmap.restype = ctypes.c_void_p
    at = libc.mmap(None, 2 << 20, mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED, file, ctypes.c_long(0))
    for place in range(0, 2 << 20, STRIDE):
        ctypes.memset(at + place, 1, 1)
    libc.munmap(ctypes.c_void_p(at), 2 << 20)
    os.utime(file, (1, 1))
    os.fsync(file)
    assert os.fstat(file).st_mtime == 1


@case
def direct_reads_into_a_mapping():
    """L71: they must end. The kernel may lose their bytes (docs/reference/limits.md)."""
    target, source = opened("target", 1 << 20), opened(f"source{host}", 1 << 20)
    direct, end = os.open(f"/proc/self/fd/{source}", os.O_RDONLY | os.O_DIRECT), time.monotonic() + 3
    mapping = mmap.mmap(target, 0)
    while time.monotonic() < end:
        if host == 0:
            assert os.preadv(direct, [mapping], 0) == len(mapping)
        else:
            os.pread(target, 1, 0)
            time.sleep(0.02)


@case
def a_recall_on_idle_hosts():
    print(f"# host {host} has recalled {COUNTERS} changed pages in {1000 * statistics.median(count(15)):.0f} ms (median)")


if len(sys.argv) == 1:
    print("\n".join(CASES))
else:
    directory, host = f"{sys.argv[2]}/{sys.argv[1]}", int(sys.argv[3])
    os.makedirs(directory, exist_ok=True)
    globals()[sys.argv[1]]()
