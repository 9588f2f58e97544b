"""Two mounts of one cluster use one file at once: nothing is lost, torn or old.

usage: share.py MOUNT OTHER CASE    without a case: lists them. No step waits for time to pass.
"""
import ctypes
import errno
import fcntl
import itertools
import mmap
import multiprocessing
import os
import random
import resource
import signal
import struct
import subprocess
import sys
import tempfile
import threading
import time

import deadline
import kernel

LINES = 1000
FILES = 400  # more than a mount may ask for at once


def equal(got, wanted, what=""):
    if got != wanted:
        raise AssertionError(f"{what} {got[:80]!r}, wanted {wanted[:80]!r}")


def opened(path, flags=os.O_RDWR | os.O_CREAT):
    return os.open(path, flags, 0o644)


def together(*calls):
    running = [multiprocessing.Process(target=call, args=args) for call, *args in calls]
    for process in running:
        process.start()
    for process in running:
        process.join()
        if process.exitcode != 0:
            sys.exit("a process has failed")


def line(who, number):
    return b"%s %06d " % (who, number) + b"x" * (number % 90) + b"\n"


def append(path, who, count, syncs):
    log = opened(path, os.O_WRONLY | os.O_APPEND)
    for number in range(count):
        os.write(log, line(who, number))
        if syncs:
            os.fsync(log)


def logs(here, there, count, syncs):
    os.close(opened(here))
    together((append, here, b"A", count, syncs), (append, there, b"B", count, syncs))
    for path in here, there:
        with open(path, "rb") as log:
            got = log.read().splitlines(True)
        for who in b"A", b"B":
            equal(b"".join(one for one in got if one[:1] == who), b"".join(line(who, n) for n in range(count)), path)
        equal(str(len(got)), str(2 * count))


def appends(here, there):
    logs(here, there, LINES, False)


def synced_appends(here, there):
    logs(here, there, LINES // 5, True)


def append_much(path, who):
    log = opened(path, os.O_WRONLY | os.O_APPEND)
    for number in range(100):
        data = b"%s%06d" % (who, number) * random.randrange(1, 100000) + b"\n"
        equal(str(os.write(log, data)), str(len(data)))


def long_appends(here, there):
    os.close(opened(here))
    together((append_much, here, b"A"), (append_much, there, b"B"))
    for path in here, there:
        with open(path, "rb") as log:
            got = log.read().splitlines()
        for one in got:
            equal(one, one[:7] * (len(one) // 7), path)
        equal(sorted(one[:7] for one in got), [b"%s%06d" % (who, n) for who in (b"A", b"B") for n in range(100)], path)


def appends_in_turn(here, there):
    files = opened(here, os.O_RDWR | os.O_CREAT | os.O_APPEND), opened(there, os.O_RDWR | os.O_APPEND)
    wanted = b""
    for number in range(LINES // 5):
        wanted += line(b"T", number)
        os.write(files[number % 2], line(b"T", number))
        equal(os.pread(files[1 - number % 2], 1 << 20, 0)[-20:], wanted[-20:], f"at {number}")


def reader_has_it_open(here, there):
    """Neither close nor fsync."""
    writer, reader = opened(here), -1
    os.write(writer, b"0" * 9000)
    reader = opened(there, os.O_RDONLY)
    for number in range(100):
        place = 4096 * (number % 2) + 100
        os.pwrite(writer, b"%06d" % number, place)
        equal(os.pread(reader, 6, place), b"%06d" % number)
    for size in range(9001, 30000, 999):
        os.pwrite(writer, b"end", size - 3)
        equal(os.pread(reader, 1 << 20, 0)[-3:], b"end")
        equal(str(os.lseek(reader, 0, os.SEEK_END)), str(size))


def cut_by_the_other(here, there):
    writer = opened(here)
    os.write(writer, b"x" * 9000)
    for size in 5000, 4096, 1:
        os.truncate(there, size)
        equal(os.pread(writer, 1 << 20, 0), b"x" * size)
    os.pwrite(writer, b"end", 7000)
    with open(there, "rb") as file:
        equal(file.read(), b"x" + b"\0" * 6999 + b"end")


def cut_under_a_long_read(here, there):
    """The kernel asks for it in several parts at once, and learns the new end only from their answers."""
    writer, reader = opened(here), opened(there, os.O_RDONLY)
    for size in 1, 5000, 1 << 20, (1 << 20) + 1:
        data = os.urandom(4 << 20)
        os.pwrite(writer, data, 0)
        os.lseek(reader, 0, os.SEEK_END)
        os.ftruncate(writer, size)
        got = os.pread(reader, len(data), 0)
        equal(got, data[:size], f"{len(got)} bytes of {size}:")


def cut_before_several_readers(here, there):
    """They read at once, most of them behind the new end."""
    writer, readers = opened(here), {at << 20: opened(there, os.O_RDONLY) for at in range(4)}
    data, together_now, got = os.urandom(4 << 20), threading.Barrier(len(readers)), {}

    def read(at, count):
        together_now.wait()
        got[at] = os.pread(readers[at], count, at)

    def cut_and_read(size, count):
        os.pwrite(writer, data, 0)
        os.lseek(readers[0], 0, os.SEEK_END)
        os.ftruncate(writer, size)
        threads = [threading.Thread(target=read, args=(at, count)) for at in readers]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()

    def has_zeros_behind(size, count, at):
        wanted = data[at:size][:count]
        return len(got[at]) > len(wanted) and got[at] == wanted.ljust(len(got[at]), b"\0")

    # On an overloaded machine the kernel shows zeros behind the new end once in 100 truncates (docs/reference/limits.md).
    # So one round may be repeated for that reason.
    has_repeated = False
    for size, count in itertools.product((0, 100, 8192, 50000), (4096, 65536)):
        cut_and_read(size, count)
        if not has_repeated and any(has_zeros_behind(size, count, at) for at in readers):
            has_repeated = True
            got.clear()
            cut_and_read(size, count)
        for at in readers:
            part = got.pop(at)
            equal(part, data[at:size][:count], f"{len(part)} bytes at {at}:")


def cut_under_a_busy_reader(here, there):
    """Its reads wait while the file is cut. Nobody has written a zero."""
    writer, reader = opened(here), opened(there, os.O_RDONLY)
    data, passes, is_over = b"x" * (4 << 20), multiprocessing.RawValue("i"), multiprocessing.RawValue("b")
    new_end = multiprocessing.RawValue("i", len(data))
    errors = []

    def part_at(at):
        # A read that waits during a truncate fails with EIO once in 150 truncates (docs/reference/limits.md). The next one works.
        try:
            return os.pread(reader, 65536, at)
        except OSError as error:
            errors.append(error)
            if error.errno != errno.EIO or len(errors) > 2:
                raise
            return os.pread(reader, 65536, at)

    def has_zeros_behind_the_end(part, at):
        # A read that the truncate overtakes begins with the pages that were still cached.
        zeros_at = at + len(part.rstrip(b"\0"))
        return (part.endswith(b"\0") and part.rstrip(b"\0") == data[at:zeros_at] and
                (zeros_at == new_end.value or zeros_at > new_end.value and (zeros_at == at or zeros_at % mmap.PAGESIZE == 0)))

    def read():
        # Linux 5.10 shows zeros behind the new end once in 130 truncates, until it asks for the size (docs/reference/limits.md).
        # By chance, 3 of the 20 truncates here then show them in one run of 2,000.
        races = 0
        try:
            while not is_over.value:
                at = 0
                while part := part_at(at):
                    if races < 2 and has_zeros_behind_the_end(part, at):
                        races += 1
                        os.fstat(reader)
                        break
                    rest = part.lstrip(b"x")
                    equal(rest, b"", f"at {at + len(part) - len(rest)}, with the end at {new_end.value}:")
                    at += len(part)
                passes.value += 1
        finally:
            is_over.value = True

    def cut():
        for size in (0, 100, 8192, 50000) * 5:
            new_end.value = len(data)
            os.pwrite(writer, data, 0)
            os.fstat(reader)  # it has the turn, and begins to read
            new_end.value = size
            os.ftruncate(writer, size)
            seen = passes.value
            while passes.value < seen + 2 and not is_over.value:
                time.sleep(0.001)
        is_over.value = True

    together((read,), (cut,))


def mapped(here, there):
    with open(here, "wb") as file:
        file.write(b"\0" * 16384)
    direct = os.O_DIRECT if kernel.maps_direct_files(here) else 0
    maps = [mmap.mmap(opened(path, os.O_RDWR | flag), 16384) for path, flag in ((here, direct), (there, 0))]
    for number in range(100):
        mine, other = maps[number % 2], maps[1 - number % 2]
        mine[5000:5004] = b"%04d" % number
        equal(other[5000:5004], b"%04d" % number)
        other[12000:12004] = b"%04d" % number
        equal(mine[12000:12004], b"%04d" % number)


def mapped_and_read_beside(here, there):
    """Who opens it once more to read brings no more than the right to read."""
    with open(here, "wb") as file:
        file.write(b"\0" * 8192)
    mine, reader = mmap.mmap(opened(here, os.O_RDWR), 8192), opened(there, os.O_RDONLY)
    for number in range(100):
        os.pread(reader, 4, 0)
        os.close(opened(here, os.O_RDONLY))
        mine[0:4] = b"%04d" % number
        equal(os.pread(reader, 4, 0), b"%04d" % number)


def last_byte_mapped(here, there):
    """The kernel hears of the size while a mapping has changed the last page."""
    writer = opened(here)
    os.write(writer, b"count=0000")
    file = opened(there, os.O_RDWR)
    whole = mmap.mmap(file, 10)
    for number in range(1, 10):
        os.pwrite(writer, b"c", 0)
        whole[6:] = b"%d" % number * 4
        os.pread(file, 4096, 0)
        equal(os.pread(writer, 4096, 0), b"count=" + b"%d" % number * 4)


def sent(file, at, count):
    """sendfile goes by the size that the kernel believes, as a mapping does."""
    with tempfile.TemporaryFile() as copy:
        os.sendfile(copy.fileno(), file, at, count)
        return os.pread(copy.fileno(), count, 0)


def grown_under_a_lock(here, there):
    """Fails, too, when a kernel does not take the size of a store whose copy fails (fuse/kernel/protocol.c)."""
    writer = opened(here)
    reader = opened(there, os.O_RDONLY)
    for number, lock in enumerate([fcntl.flock, fcntl.lockf] * 5):
        os.write(writer, b"%d" % number * 5000)
        lock(reader, fcntl.LOCK_SH)
        equal(sent(reader, 5000 * number, 5000), b"%d" % number * 5000)
        lock(reader, fcntl.LOCK_UN)


def written_beyond_the_old_end(here, there):
    """A kernel that takes a call for one that extends the file zeroes its cached page behind the old end."""
    writer, other, page = opened(here), opened(there), mmap.PAGESIZE
    direct = opened(here, os.O_WRONLY | os.O_DIRECT)  # now: a look-up would tell the kernel the size
    for number, extend in enumerate((lambda at: os.pwrite(writer, b"b", at),
                                     lambda at: os.pwrite(direct, b"b", at),
                                     lambda at: os.posix_fallocate(writer, at, 1),
                                     lambda at: os.ftruncate(writer, at))):
        old_end = 10 * number * page + 100
        os.pwrite(writer, b"a" * 100, old_end - 100)
        os.pwrite(other, b"x" * 3 * page, old_end)
        equal(os.pread(writer, 100, old_end - 100), b"a" * 100)
        extend(old_end + 2 * page)
        equal(os.pread(writer, page, old_end), b"x" * page, f"call {number}:")


def extended_beside_a_read(here, there):
    """Both wait for the delegation, so the call takes the old size and then meets the read's page."""
    writer, other, page = opened(here), opened(there), mmap.PAGESIZE
    for extend in 5 * [lambda: os.pwrite(writer, b"b", 2 * page), lambda: os.posix_fallocate(writer, 0, 2 * page)]:
        for is_read_first in True, False:
            os.ftruncate(writer, 0)
            os.pwrite(writer, b"a" * 100, 0)
            os.pwrite(other, b"x" * 200, 100)
            calls = [lambda: os.pread(writer, 1, 0), extend]
            thread = threading.Thread(target=calls.pop(not is_read_first))
            thread.start()
            time.sleep(0.0005)
            calls[0]()
            thread.join()
            equal(os.pread(writer, 200, 100), b"x" * 200)


def mapped_before_an_append(here, there):
    """The kernel zeroes the page behind its size at a write-back, too. The next one takes the zeros to the file."""
    page = mmap.PAGESIZE
    for old_end in 100, 3 * page + 100:
        for step in (lambda: mapping.flush()), (lambda: os.ftruncate(writer, old_end + 300)):
            writer, other = opened(here), opened(there)
            os.ftruncate(writer, 0)
            os.pwrite(writer, b"a" * old_end, 0)
            with mmap.mmap(writer, old_end) as mapping:
                os.pwrite(other, b"x" * 200, old_end)
                os.fsync(other)
                mapping[-1] = ord("b")
                step()
                mapping[-1] = ord("c")
                os.fstat(writer)
                mapping.flush()
            for file in writer, other:
                equal(os.pread(file, 201, old_end - 1), b"c" + b"x" * 200, f"at {old_end}:")


def cut_before_a_lock(here, there):
    """The read-ahead must include the last page. A read of that page alone would race with the empty reply for those behind it."""
    writer, reader, page = opened(here), opened(there), mmap.PAGESIZE
    os.write(writer, b"x" * 4 * page)
    mapping, is_cached = mmap.mmap(reader, 4 * page), ctypes.c_byte()
    last_page = ctypes.byref(ctypes.c_byte.from_buffer(mapping, 2 * page))
    os.ftruncate(writer, 2 * page + 100)
    fcntl.flock(reader, fcntl.LOCK_SH)
    end = deadline.after(30)
    while not is_cached.value & 1:
        assert time.monotonic() < end, "the read-ahead skips the last page"
        os.posix_fadvise(reader, 0, 4 * page, os.POSIX_FADV_WILLNEED)
        ctypes.CDLL(None).mincore(last_page, ctypes.c_size_t(page), ctypes.byref(is_cached))
        time.sleep(0.01)
    equal(sent(reader, 0, 4 * page), b"x" * (2 * page + 100))


def send_the_end(path, end):
    file = opened(path, os.O_RDONLY)
    while time.time() < end:
        size = os.fstat(file).st_size
        equal(sent(file, size - 100, 100), b"x" * 100, f"before {size}:")


def grow(path, end):
    log = opened(path, os.O_WRONLY | os.O_APPEND)
    while time.time() < end:
        os.write(log, b"x" * 500)


def grown_before_fstat(here, there):
    """All that fstat has told of can be read."""
    os.write(opened(here), b"x" * 500)
    end = time.time() + 2
    together((grow, here, end), *[(send_the_end, there, end)] * 3)


def failed_direct_write(here, there):
    """It fails for a bad address, while the kernel believes that the file is empty."""
    writer, direct = opened(here), opened(there, os.O_WRONLY | os.O_DIRECT)
    os.pwrite(writer, b"kept", 8192)
    os.fsync(writer)
    equal(str(ctypes.CDLL(None).pwrite(direct, ctypes.c_void_p(4096), ctypes.c_size_t(4096), ctypes.c_long(0))), "-1")
    equal(os.pread(writer, 100, 8192), b"kept")


def submitted(file, writes, space, offset):
    """One read or write by io_submit. Returns its size, or the negated errno."""
    setup, submit, events = {"x86_64": (206, 209, 208), "aarch64": (0, 2, 4)}[os.uname().machine]
    call, ring, one = ctypes.CDLL(None).syscall, ctypes.c_ulong(), ctypes.c_long(1)
    address, event = ctypes.addressof(ctypes.c_char.from_buffer(space)), ctypes.create_string_buffer(32)
    order = ctypes.create_string_buffer(struct.pack("16xHhIQQq16x", writes, 0, file, address, len(space), offset))
    if call(setup, one, ctypes.byref(ring)) or call(submit, ring, one, ctypes.byref(ctypes.pointer(order))) != 1:
        sys.exit("io_submit fails")
    call(events, ring, one, one, event, None)
    return struct.unpack("16xq8x", event.raw)[0]


def grown_for_an_asynchronous_read(here, there):
    """L42: the kernel asks nothing before such a read. The second time this mount has the delegation."""
    space = mmap.mmap(-1, 4096)
    writer, reader = opened(here), opened(there, os.O_RDWR | os.O_DIRECT)
    for page in 1, 2:
        os.pwrite(writer, b"%d" % page * 4096, page * 4096)
        if page == 1:
            os.fsync(writer)
        else:
            os.pwrite(reader, space, 0)
        end = deadline.after(10)
        while submitted(reader, False, space, page * 4096) == 0:
            if time.monotonic() > end:
                sys.exit(f"page {page} stays behind the end")
            time.sleep(0.02)
        equal(space[:], b"%d" % page * 4096)


def refused_asynchronous_write(here, there):
    """L27: the kernel then truncates the file to the size that it knows."""
    writer, other = opened(here), opened(there, os.O_WRONLY | os.O_DIRECT)
    os.write(writer, b"synced")
    os.fsync(writer)
    equal(str(submitted(other, True, mmap.mmap(-1, 4096), 1 << 60)), str(-errno.EFBIG))
    equal(os.pread(writer, 100, 0), b"synced")


def privileges_after_a_direct_write(here, _):
    """L43: they are gone when the write returns, also for the kernel."""
    for flag in os.O_APPEND, os.O_DIRECT:
        file = opened(here, os.O_WRONLY | os.O_CREAT | flag)
        os.setxattr(file, "security.capability", struct.pack("5I", 0x2000001, 1, 0, 0, 0))
        os.fchmod(file, 0o4777)
        os.seteuid(4321)
        os.fstat(file)
        os.write(file, mmap.mmap(-1, 4096))
        os.seteuid(0)
        equal(cached_mode(file), oct(0o100777))
        equal(str(os.listxattr(file)), "[]")


def direct_beside_pages(here, _):
    reader, direct, block = opened(here), opened(here, os.O_WRONLY | os.O_DIRECT), mmap.mmap(-1, 4096)
    for number in range(10):
        block[:] = b"%d" % number * 4096
        os.pwrite(direct, block, 0)
        equal(os.pread(reader, 4096, 0), block[:])


def direct_clears_pages(here, there):
    """D49: many direct writes make the mount drop all pages, also dirty ones and beside a reader."""
    pages, block = 256, mmap.mmap(-1, 4096)
    wanted = bytearray(os.urandom(pages * 4096))
    reader, direct = opened(here), opened(here, os.O_WRONLY | os.O_DIRECT)
    os.write(reader, wanted)
    mapping = mmap.mmap(reader, len(wanted))
    for turn in range(12):
        equal(mapping[:], bytes(wanted))
        mapping[turn] = wanted[turn] = turn
        beside = threading.Timer(random.random() / 200, os.pread, (reader, len(wanted), 0))
        if turn % 2:
            beside.start()
        for page in random.sample(range(1, pages), pages - 1):
            block[:] = wanted[page * 4096:(page + 1) * 4096] = os.urandom(4096)
            os.pwrite(direct, block, page * 4096)
        if turn % 2:
            beside.join()
    equal(os.pread(opened(there), len(wanted), 0), bytes(wanted))


def synced_by_the_other(here, there):
    """stat of a file that is not open tells what is committed."""
    writer, other = opened(here), opened(there, os.O_RDONLY)
    os.write(writer, b"buffered")
    os.fsync(other)
    os.close(other)
    equal(str(os.stat(there).st_size), "8")


def open_again(path, end):
    while not os.path.exists(end):
        os.close(opened(path, os.O_RDONLY))


def write_at_the_end(here, there):
    """In turns, through descriptors that cannot read."""
    files, wanted = [opened(path, os.O_WRONLY | os.O_CREAT) for path in (here, there)], b""
    beside = [threading.Thread(target=open_again, args=(path, f"{here}.end")) for path in (here, there)]
    for thread in beside:
        thread.start()
    try:
        for number in range(LINES // 5):
            equal(str(os.lseek(files[number % 2], 0, os.SEEK_END)), str(len(wanted)))
            os.write(files[number % 2], line(b"W", number))
            wanted += line(b"W", number)
    finally:
        os.close(opened(f"{here}.end"))
        for thread in beside:
            thread.join()
    with open(there, "rb") as file:
        equal(file.read(), wanted)


def overwrite(path, place):
    file = opened(path)
    for number in range(LINES):
        os.pwrite(file, b"%08d" % number, place)


def one_page(here, there):
    os.close(opened(here))
    together((overwrite, here, 0), (overwrite, there, 16))
    last = b"%08d" % (LINES - 1)
    for path in here, there:
        with open(path, "rb") as file:
            equal(file.read(), last + b"\0" * 8 + last)


def follow(path, wanted):
    log, got = opened(path, os.O_RDONLY), b""
    while len(got) < len(wanted):
        got += os.read(log, 1 << 20)
        equal(got[-100:], wanted[:len(got)][-100:])


def followers(here, there):
    log = opened(here, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    os.close(log)
    wanted = b"".join(line(b"A", number) for number in range(LINES // 5))
    together((append, here, b"A", LINES // 5, True), *[(follow, there, wanted)] * 3)


def stat_during_an_append(here, _):
    """L70: the kernel must not hear of a size for which its last page still has zeros."""
    log = opened(here, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    os.write(log, b"old")
    reader = opened(here, os.O_RDONLY)
    equal(os.read(reader, 10), b"old")
    notifier = int(subprocess.check_output(["pgrep", "-f", f"^cairn-notifier {os.path.dirname(here)}$"]))
    appender = threading.Thread(target=os.write, args=(log, b"new"))
    os.kill(notifier, signal.SIGSTOP)
    try:
        appender.start()
        appender.join(0.5)
        assert appender.is_alive() and os.fstat(reader).st_size == 3
    finally:
        os.kill(notifier, signal.SIGCONT)
    appender.join()
    equal(os.read(reader, 10), b"new")


def mapped_during_an_append(here, _):
    """L70: a reply with a new size makes the kernel zero the rest of the last page, late enough to hit the next append.

    A store beyond the end stands for that append. The first one waits for its commit, so the kernel does not have its size."""
    log = opened(here, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_DSYNC)
    os.write(log, b"old")
    file, libc = opened(here), ctypes.CDLL(None)
    libc.mmap.restype = ctypes.c_void_p
    page = (ctypes.c_char * 4096).from_address(libc.mmap(None, 4096, mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED, file, 0))
    cluster = os.path.dirname(os.path.dirname(here))
    metaservers = subprocess.check_output(["pgrep", "-f", f"cairn-metaserver.*{cluster}/"], text=True).split()

    def keeps_store(size):
        """Without the fix, never. With it, the append may still drop the page, or the stat wait for the leader."""
        appender = threading.Thread(target=os.write, args=(log, b"new"))
        os.fstat(file)
        subprocess.run(["kill", "-STOP", *metaservers], check=True)
        resume = subprocess.Popen(["sh", "-c", 'sleep 1; kill -CONT "$@"', "sh", *metaservers])  # a page fault stops all threads
        appender.start()
        while page[size - 3:size] != b"new":
            time.sleep(0.01)
        page[1000] = b"x"
        is_kept = os.fstat(file).st_size == size and page[1000] == b"x" and resume.poll() is None
        resume.wait()
        appender.join()
        return is_kept

    assert any(keeps_store(size) for size in range(6, 456, 3))  # about one try in ten has the right order


def append_to_each(directory, who):
    """One thread for each file: all of them wait at once."""
    logs = [opened(f"{directory}/{number}", os.O_WRONLY | os.O_APPEND) for number in range(FILES)]
    threads = [threading.Thread(target=lambda log=log: [os.write(log, line(who, n)) for n in range(10)]) for log in logs]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def many_files(here, there):
    os.mkdir(here)
    for number in range(FILES):
        os.close(opened(f"{here}/{number}"))
    together((append_to_each, here, b"A"), (append_to_each, there, b"B"))
    for number in range(FILES):
        with open(f"{here}/{number}", "rb") as log:
            got = log.read().splitlines(True)
        equal(sorted(got), sorted(line(who, n) for who in (b"A", b"B") for n in range(10)), f"{number}:")


def read_much(path, end):
    file = opened(path, os.O_RDONLY)
    while time.time() < end:
        os.pread(file, 4096, random.randrange(16 << 20))


def write_beside(path, end):
    file = opened(path)
    while time.time() < end:
        started = time.time()
        os.pwrite(file, b"hello", random.randrange(16 << 20))
        if time.time() - started > 5:
            sys.exit("readers hold up a write for more than 5 s")


def busy_readers(here, there):
    with open(here, "wb") as file:
        file.write(os.urandom(1 << 20) * 16)
    end = time.time() + 3
    together((write_beside, here, end), *[(read_much, there, end)] * 6)


def scattered(here, there):
    """A few bytes at each of many places: the mount is still heard, and gives the file back."""
    wanted = bytearray(16 << 20)
    file = opened(here)
    os.ftruncate(file, len(wanted))
    for _ in range(20000):
        at, data = random.randrange(len(wanted) - 5), os.urandom(5)
        wanted[at:at + 5] = data
        os.pwrite(file, data, at)
    with open(there, "rb") as other:
        equal(other.read(), bytes(wanted))
    os.fsync(file)


def cached_mode(file):
    """By statx, for the mode alone: fstat would ask for the new size."""
    answer = ctypes.create_string_buffer(256)
    ctypes.CDLL(None).statx(file, b"", 0x1000, 2, answer)
    return oct(struct.unpack_from("H", answer, 28)[0])


def privileges_after_a_truncate(here, _):
    """L43: another user's truncate succeeds, and exec would not find the set-uid bit in the kernel's cache."""
    file = opened(here)
    for truncate in (lambda: os.write(opened(here, os.O_WRONLY | os.O_TRUNC | os.O_APPEND), b"x"),
                     lambda: os.truncate(here, 1), lambda: os.ftruncate(file, 1)):
        os.pwrite(file, b"program", 0)
        os.fchmod(file, 0o4777)
        os.seteuid(4321)
        os.fstat(file)
        truncate()
        os.seteuid(0)
        equal(cached_mode(file), oct(0o100777))
        equal(str(os.fstat(file).st_size), "1")


def poll_the_end(path, is_over):
    file = opened(path, os.O_RDONLY)
    while not is_over.value:
        equal(os.pread(file, 1, 8192), b"")
        os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)


def read_at_the_end(here, there):
    """Linux 5.10 asks the mount for the page behind the end. That is no sign of a truncate."""
    file, is_over = opened(there), multiprocessing.RawValue("b")
    os.write(file, bytes(8192))

    def overwrite_slowly():
        for _ in range(100):
            os.pwrite(file, b"x", 0)
            time.sleep(0.005)
        is_over.value = True

    together((overwrite_slowly,), (poll_the_end, here, is_over), (poll_the_end, here, is_over))


def clone_of_a_clone(here, _):
    """The second copy goes by the kernel's size of the first."""
    data, files = os.urandom(2 << 20), [opened(f"{here}{number}") for number in range(3)]
    os.write(files[0], data)
    for source, target in zip(files, files[1:]):
        equal(str(os.copy_file_range(source, target, len(data), 0, 0)), str(len(data)))
    equal(os.pread(files[2], len(data), 0), data)


def direct_beside_a_mapping(here, there):
    """A direct call comes after a store, although nothing has written the page back."""
    file, block = opened(here), mmap.mmap(-1, 4096)
    os.write(file, bytes(4096))
    mapping, direct = mmap.mmap(file, 4096), opened(here, os.O_RDWR | os.O_DIRECT)
    mapping[:5] = b"first"
    os.preadv(direct, [block], 0)
    equal(block[:5], b"first")
    mapping[:5], block[:5] = b"older", b"newer"
    os.pwrite(direct, block, 0)
    equal(os.pread(opened(there), 5, 0), b"newer")


def keep_storing(path, is_over):
    mapping = mmap.mmap(opened(path), 0)
    for number in itertools.takewhile(lambda _: not is_over.value, itertools.count()):
        for place in range(0, len(mapping), 8192):
            mapping[place] = number % 255 + 1


def busy_mappers(here, there):
    """L68: each of their page faults brings hundreds of pages, which they change at once."""
    os.ftruncate(opened(here), 20 << 20)
    is_over, reader = multiprocessing.RawValue("b"), opened(there, os.O_RDONLY)

    def read():
        try:
            for _ in range(3):
                seen = os.pread(reader, 1, 19 << 20)
                while os.pread(reader, 1, 19 << 20) == seen:
                    time.sleep(0.3)
        finally:
            is_over.value = True

    together((keep_storing, here, is_over), (keep_storing, here, is_over), (read,))


def privileges_from_the_other(here, there):
    """L43: the other host sets the bit between two writes of a user."""
    file = opened(here)
    os.fchmod(file, 0o777)
    for change in (lambda: os.write(file, b"x")), (lambda: os.posix_fallocate(file, 0, 1)):
        for mode in 0o4777, None:
            os.seteuid(4321)
            change()
            os.seteuid(0)
            if mode:
                os.chmod(there, mode)
        equal(oct(os.stat(there).st_mode), oct(0o100777))


def revoked_beside_a_writer(here, there):
    """L93: the kernel discards the new mode if a write ends during its request. A user must be refused all the same."""
    def is_allowed(call, groups=()):
        os.setgroups(groups), os.setegid(4321), os.seteuid(4321)
        try:
            call()
        except OSError as error:
            assert error.errno in (errno.EACCES, errno.ENODATA, errno.EPERM, errno.ESTALE), error
            return False
        finally:
            os.seteuid(0), os.setegid(0)
        return True

    def write():
        while True:
            os.pwrite(file, b"x", 0)

    file = opened(here)
    os.fchown(file, 0, 1234)
    os.setxattr(file, "user.name", b"value")
    writer = multiprocessing.Process(target=write, daemon=True)
    writer.start()
    calls = (lambda: os.close(opened(here, os.O_RDWR)), lambda: os.truncate(here, 1), lambda: os.utime(here),
             lambda: os.getxattr(here, "user.name"))
    for call in calls * 3:
        os.fchmod(file, 0o666)
        os.chmod(there, 0o660)
        assert not is_allowed(call)
        assert is_allowed(call, [1234])
    writer.kill()
    os.mkdir(f"{here}.sticky")
    os.chmod(f"{here}.sticky", 0o1777)
    log = opened(f"{here}.sticky/log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
    os.fchown(log, 4321, 0)
    os.write(log, b"x")
    os.chown(f"{there}.sticky/log", 0, 0)
    assert not is_allowed(lambda: os.unlink(f"{here}.sticky/log"))


def holes_of_a_mapping(here, _):
    """cp and tar ask for the data before the kernel has written it back."""
    file = opened(here)
    os.ftruncate(file, 8 << 20)
    mapping = mmap.mmap(file, 0)
    mapping[4 << 20] = 1
    reader = opened(here, os.O_RDONLY)
    assert os.fstat(reader).st_blocks > 0 and os.lseek(reader, 0, os.SEEK_DATA) <= 4 << 20
    mapping[4 << 20:6 << 20] = b"x" * (2 << 20)
    assert os.lseek(reader, 4 << 20, os.SEEK_HOLE) >= 6 << 20


def after_a_look(here, there, *steps):
    """Runs each step in a new directory with the file "old", whose attributes the kernel of `here` caches.
    A step gets the directory's paths on both mounts."""
    os.mkdir(there)
    for step in steps:
        os.mkdir(f"{there}/{step.__name__}")
        os.close(opened(f"{there}/{step.__name__}/old"))
    for step in steps:
        mine, other = f"{here}/{step.__name__}", f"{there}/{step.__name__}"
        await_kernel_cache(f"{mine}/old")
        step(mine, other)


def await_kernel_cache(path):
    """Returns when the kernel answers a stat by itself. A request to the mount would put this thread to sleep."""
    for _ in range(3000):
        before = resource.getrusage(resource.RUSAGE_THREAD).ru_nvcsw
        for _ in range(20):
            os.stat(path)
        if resource.getrusage(resource.RUSAGE_THREAD).ru_nvcsw == before:
            return
        time.sleep(0.01)
    sys.exit(f"the kernel does not cache {path}")


def attributes(path):
    got = os.stat(path)
    return repr((got.st_mode, got.st_uid, got.st_nlink, got.st_size, got.st_mtime_ns, got.st_ctime_ns))


def changed_after_a_look(here, there):
    """L77: the changes for which a mount invalidates attributes."""
    def create(mine, other):
        os.mkdir(f"{other}/new")
        equal(attributes(mine), attributes(other))
        equal(sorted(os.listdir(mine)), ["new", "old"])

    def extend(mine, other):
        with open(f"{other}/old", "ab") as file:
            file.write(b"more")
        equal(str(os.stat(f"{mine}/old").st_size), "4")

    def link(mine, other):
        os.link(f"{other}/old", f"{other}/new")
        equal(attributes(f"{mine}/old"), attributes(f"{other}/old"))

    after_a_look(here, there, create, extend, link)


def names_after_a_look(here, there):
    """L78: after such a change the kernel still has entries, which the next change makes false."""
    def create(mine, other):
        assert not os.path.exists(f"{mine}/second")
        for name in "first", "second":
            os.mkdir(f"{other}/{name}")
        assert os.path.exists(f"{mine}/second")

    def recall_narrowly(mine, other):
        os.path.exists(f"{mine}/none")  # without a further request, the recall would wait until the entries have expired (L77)
        os.link(f"{other}/old", f"{other}/link")

    def move(mine, other):
        recall_narrowly(mine, other)
        os.rename(f"{other}/old", f"{other}/new")
        assert not os.path.exists(f"{mine}/old")

    def give_away(mine, other):
        recall_narrowly(mine, other)
        os.chown(f"{other}/old", 1000, 1000)
        os.seteuid(1000)
        os.chmod(f"{mine}/old", 0o600)  # the kernel checks the owner that it has, even if that is invalid
        os.seteuid(0)

    os.mkdir(there)
    for attempt in range(4):  # on a busy machine, an entry may expire by itself before the check
        after_a_look(f"{here}/{attempt}", f"{there}/{attempt}", create, move, give_away)


def created_after_a_mkdir(here, there):
    """The maker of a directory sleeps. That does not delay another host, and the maker sees its change."""
    def create_and_time(path, go, seconds):
        go.wait()
        began = time.monotonic()
        os.mknod(path)
        seconds.append(time.monotonic() - began)

    os.mkdir(there)
    seconds = []
    for attempt in range(8):  # on a busy machine, any one may be slow
        go = threading.Event()
        creator = threading.Thread(target=create_and_time, args=(f"{there}/{attempt}/new", go, seconds))
        creator.start()
        await_kernel_cache(here)
        os.mkdir(f"{here}/{attempt}")
        go.set()
        creator.join()
        equal(attributes(f"{here}/{attempt}"), attributes(f"{there}/{attempt}"))
        if seconds[-1] < 0.15:  # the wait takes 0.2 s, and a create on an emulated CPU up to 0.1 s
            return
    sys.exit(f"each create has waited for the kernel's cache: {seconds}")


def notifier_of(mount):
    return int(subprocess.check_output(["pgrep", "-f", f"^cairn-notifier {mount}$"]))


def only_the_notifier_notifies(here, there):
    """L80: the mount itself sends no notification, so a recall waits for a stopped notifier. The mount goes on serving."""
    def create(mine, other):
        notifier = notifier_of(os.path.dirname(here))
        change = threading.Thread(target=os.mkdir, args=(f"{other}/new",))
        os.kill(notifier, signal.SIGSTOP)
        try:
            await_kernel_cache(mine)
            change.start()
            while change.is_alive() and "u_seq" not in subprocess.getoutput(f"ss -xp | grep -E 'ESTAB +[1-9].*pid={notifier},'"):
                os.statvfs(mine)
            has_waited.append(change.is_alive())
        finally:
            os.kill(notifier, signal.SIGCONT)
        change.join()
        equal(attributes(mine), attributes(other))

    has_waited = []
    os.mkdir(there)
    for attempt in range(5):  # on a busy host the attributes may expire first
        os.mkdir(f"{there}/{attempt}")
        create(f"{here}/{attempt}", f"{there}/{attempt}")
        if has_waited[-1]:
            return
    sys.exit("no recall has waited for the notifier")


def moved_during_a_listing(here, there):
    """L81: the rest of a listing does not move a directory back to its old name."""
    os.makedirs(f"{there}/new")
    for number in range(400):
        os.makedirs(f"{there}/old/{number}")
    libc, space = ctypes.CDLL(None), ctypes.create_string_buffer(1024)
    for name in os.listdir(f"{there}/old")[-3:]:  # only the first change after a look is slow
        listing = os.open(f"{here}/old", os.O_RDONLY)
        assert libc.getdents64(listing, space, len(space)) > 0
        os.rename(f"{there}/old/{name}", f"{there}/new/{name}")
        os.chdir(f"{here}/new/{name}")
        while libc.getdents64(listing, space, len(space)) > 0:
            pass
        equal(os.getcwd(), os.path.realpath(f"{here}/new/{name}"))


CASES = {case.__name__: case for case in (appends, synced_appends, long_appends, appends_in_turn, reader_has_it_open,
                                          cut_by_the_other, cut_under_a_long_read, cut_before_several_readers,
                                          cut_under_a_busy_reader, cut_before_a_lock, mapped, mapped_and_read_beside, last_byte_mapped,
                                          grown_under_a_lock, grown_before_fstat, failed_direct_write, direct_beside_pages,
                                          direct_clears_pages, grown_for_an_asynchronous_read, refused_asynchronous_write,
                                          privileges_after_a_direct_write, synced_by_the_other, write_at_the_end,
                                          written_beyond_the_old_end, extended_beside_a_read, mapped_before_an_append, one_page,
                                          followers, many_files, busy_readers, scattered,
                                          privileges_after_a_truncate,
                                          read_at_the_end, clone_of_a_clone,
                                          direct_beside_a_mapping,
                                          busy_mappers,
                                          privileges_from_the_other, revoked_beside_a_writer,
                                          holes_of_a_mapping, stat_during_an_append, mapped_during_an_append, changed_after_a_look, names_after_a_look,
                                          created_after_a_mkdir, only_the_notifier_notifies, moved_during_a_listing)}

if __name__ == "__main__" and len(sys.argv) == 1:
    print("\n".join(CASES))
elif __name__ == "__main__":
    mount, other, name = sys.argv[1:]
    CASES[name](f"{mount}/{name}", f"{other}/{name}")
