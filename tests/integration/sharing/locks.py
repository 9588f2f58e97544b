"""Locks of files hold between two mounts of one cluster.

usage: locks.py MOUNT OTHER excludes          each kind of lock, byte ranges, F_GETLK, what closing a descriptor frees
       locks.py MOUNT OTHER waits             who waits is woken at once, can be interrupted and killed; a circle is told
       locks.py MOUNT OTHER gone PID SIGNAL   the other mount, of this process, is killed (9) or stands still (19) with a lock
       locks.py MOUNT OTHER heir PID          a writer is killed while this chunkserver stands still; the next holder keeps its lock
       locks.py MOUNT OTHER counts CYCLES FILE   six programs count under a lock, until so many cycles are done and FILE is there
       locks.py MOUNT OTHER sqlite JOURNAL TIMES     four programs change one database, so often each
       locks.py MOUNT OTHER delegated         what a mount has locked without the leader holds against the other
       locks.py MOUNT OTHER ping_pong ROUNDS  four programs chase each other round a ring of locked counters
"""
import errno
import fcntl
import multiprocessing
import os
import signal
import sqlite3
import struct
import sys
import threading
import time

import deadline

FLOCK = "hhqqi4x"
LINE = 8
KINDS = ["flock", "fcntl", "ofd"]
SOON = 1.0  # s: a wake takes about a ms; the rest is for a busy machine


def lock(kind, file, how, start=0, length=0, waits=False):
    """0 or the name of the error. `how`: F_RDLCK, F_WRLCK, F_UNLCK."""
    try:
        if kind == "flock":
            flags = {fcntl.F_RDLCK: fcntl.LOCK_SH, fcntl.F_WRLCK: fcntl.LOCK_EX, fcntl.F_UNLCK: fcntl.LOCK_UN}[how]
            fcntl.flock(file, flags | (0 if waits else fcntl.LOCK_NB))
        else:
            command = {"fcntl": [fcntl.F_SETLK, fcntl.F_SETLKW], "ofd": [fcntl.F_OFD_SETLK, fcntl.F_OFD_SETLKW]}[kind][waits]
            fcntl.fcntl(file, command, struct.pack(FLOCK, how, os.SEEK_SET, start, length, 0))
        return 0
    except OSError as error:
        return "EDEADLK" if error.errno == errno.EDEADLK else errno.errorcode[error.errno]


def find(file, how, start=0, length=0):
    """Type, start, length and process of what is in the way."""
    answer = fcntl.fcntl(file, fcntl.F_GETLK, struct.pack(FLOCK, how, os.SEEK_SET, start, length, 0))
    kind, _, start, length, pid = struct.unpack(FLOCK, answer)
    return (kind, start, length, pid) if kind != fcntl.F_UNLCK else None


def said(call, *args):
    try:
        return call(*args)
    except OSError as error:
        return errno.errorcode[error.errno]


def expect(what, seen, wanted):
    if seen != wanted:
        sys.exit(f"{what}: {seen}, wanted {wanted}")


def becomes(what, wanted, call, *args):
    end = deadline.after(SOON)
    while said(call, *args) != wanted and time.monotonic() < end:
        time.sleep(0.01)
    expect(what, said(call, *args), wanted)


def open_both(mounts, name):
    first = os.open(f"{mounts[0]}/{name}", os.O_RDWR | os.O_CREAT, 0o644)
    return first, os.open(f"{mounts[1]}/{name}", os.O_RDWR)


def child(work):
    """Runs it in a process of its own, until that is killed. Returns its number when `work` has ended."""
    reader, writer = os.pipe()
    pid = os.fork()
    if pid == 0:
        os.write(writer, b"x" if work() == 0 else b"-")
        time.sleep(1000)
    os.close(writer)
    expect("the child's lock", os.read(reader, 1), b"x")
    os.close(reader)
    return pid


def kill(pid):
    os.kill(pid, signal.SIGKILL)
    os.waitpid(pid, 0)


def excludes(mounts):
    read, write, free = fcntl.F_RDLCK, fcntl.F_WRLCK, fcntl.F_UNLCK
    for kind in KINDS:
        one, two = open_both(mounts, kind)
        expect(f"{kind}: alone", lock(kind, one, write), 0)
        expect(f"{kind}: both", lock(kind, two, write), "EAGAIN")
        expect(f"{kind}: a reader beside a writer", lock(kind, two, read), "EAGAIN")
        expect(f"{kind}: to a reader's", lock(kind, one, read), 0)
        expect(f"{kind}: two readers", lock(kind, two, read), 0)
        expect(f"{kind}: a writer beside a reader", lock(kind, one, write), "EAGAIN")
        expect(f"{kind}: back", lock(kind, two, free), 0)
        expect(f"{kind}: free", lock(kind, one, write), 0)
        os.close(one)
        expect(f"{kind}: closed", lock(kind, two, write, waits=True), 0)
    one, two = open_both(mounts, "ranges")
    expect("the first ten", lock("fcntl", one, write, 0, 10), 0)
    expect("the next ten", lock("fcntl", two, write, 10, 10), 0)
    expect("one too many", lock("fcntl", two, write, 9, 10), "EAGAIN")
    expect("a hole in it", lock("fcntl", one, free, 4, 2), 0)
    expect("is free", lock("fcntl", two, write, 4, 2), 0)
    expect("who is in the way", find(two, read, 0, 4), (write, 0, 4, 0))
    expect("further on", find(one, read, 10, 0), (write, 10, 10, 0))
    expect("nobody", find(one, read, 20, 0), None)
    pid = child(lambda: lock("fcntl", one, write, 30, 1))
    expect("a process here has its number", find(one, read, 30, 1), (write, 30, 1, pid))
    kill(pid)
    expect("that of a dead process is free", lock("fcntl", two, write, 30, 1), 0)
    os.close(os.open(f"{mounts[0]}/ranges", os.O_RDONLY))
    expect("any close frees all of the process", lock("fcntl", two, write), 0)
    one, two = open_both(mounts, "inherited")
    for kind in ["flock", "ofd"]:
        expect(f"{kind}: before the fork", lock(kind, one, write), 0)
        pid = child(lambda: 0)
        os.close(one)
        expect(f"{kind}: a child still has the descriptor", lock(kind, two, write), "EAGAIN")
        kill(pid)
        expect(f"{kind}: nobody has", lock(kind, two, write, waits=True), 0)
        lock(kind, two, free)
        one = os.open(f"{mounts[0]}/inherited", os.O_RDWR)


def waits(mounts):
    write, free = fcntl.F_WRLCK, fcntl.F_UNLCK
    slowest = 0
    for kind in KINDS * 3:
        one, two = open_both(mounts, f"w-{kind}")
        expect(f"{kind}: first", lock(kind, one, write), 0)
        got = []
        waiter = threading.Thread(target=lambda: got.append((lock(kind, two, write, waits=True), time.monotonic())), daemon=True)
        waiter.start()
        time.sleep(0.2)
        expect(f"{kind}: it waits", got, [])
        begun = time.monotonic()
        expect(f"{kind}: back", lock(kind, one, free), 0)
        waiter.join(SOON)
        expect(f"{kind}: woken within {SOON} s", len(got), 1)
        expect(f"{kind}: second", got[0][0], 0)
        slowest = max(slowest, got[0][1] - begun)
        os.close(two)
        os.close(one)
    print(f"# woken after {slowest * 1000:.1f} ms at most")

    class Enough(Exception):
        pass

    def enough(*_):
        raise Enough

    signal.signal(signal.SIGALRM, enough)
    for kind in KINDS:
        one, two = open_both(mounts, f"i-{kind}")
        expect(f"{kind}: first", lock(kind, one, write), 0)
        signal.setitimer(signal.ITIMER_REAL, 0.2)
        begun = time.monotonic()
        try:
            sys.exit(f"{kind}: {lock(kind, two, write, waits=True)} in place of a signal")
        except Enough:
            expect(f"{kind}: interrupted at once", time.monotonic() - begun < 0.2 + SOON, True)
        pid = os.fork()
        if pid == 0:
            lock(kind, two, write, waits=True)
            os._exit(1)
        time.sleep(0.2)
        begun = time.monotonic()
        kill(pid)
        expect(f"{kind}: dies while it waits", time.monotonic() - begun < SOON, True)
        expect(f"{kind}: back", lock(kind, one, free), 0)
        expect(f"{kind}: those who gave up are not in the way", lock(kind, two, write), 0)
    one, two = open_both(mounts, "circle")
    expect("one half", lock("fcntl", one, write, 0, 1), 0)
    expect("the other", lock("fcntl", two, write, 1, 1), 0)
    waiter = threading.Thread(target=lambda: lock("fcntl", one, write, 0, 2, waits=True), daemon=True)
    waiter.start()
    time.sleep(0.2)
    expect("both want the rest", lock("fcntl", two, write, 0, 2, waits=True), "EDEADLK")
    expect("one gives up", lock("fcntl", two, free), 0)
    waiter.join(SOON)
    expect("the other goes on", waiter.is_alive(), False)


def gone(mounts, pid, number):
    """Its lock is free in some seconds. When it goes on, nobody there works on without the lock."""
    one, two = open_both(mounts, f"gone{number}")
    os.write(two, b"old")
    os.close(two)
    two, idle = os.open(f"{mounts[1]}/gone{number}", os.O_RDWR), os.open(f"{mounts[1]}/flock", os.O_RDWR)
    expect("the other mount", lock("flock", two, fcntl.F_WRLCK), 0)
    os.kill(int(pid), int(number))
    begun = time.monotonic()
    expect("its lock", lock("flock", one, fcntl.F_WRLCK, waits=True), 0)
    waited = time.monotonic() - begun
    print(f"# waited {waited:.1f} s")
    expect("less than a session lives", waited < 15, True)
    if int(number) == signal.SIGKILL:
        return
    os.kill(int(pid), signal.SIGCONT)
    expect("a write without the lock", said(os.pwrite, two, b"x", 0), "EIO")
    # The kernel drops what it knows of the files a moment later; what comes before counts as the old session's.
    becomes("a read without the lock", "ENOLCK", os.pread, two, 1, 0)
    expect("a write to another file", said(os.write, idle, b"x"), "EIO")
    os.close(two)
    becomes("other files go on when it is closed", 1, os.write, idle, b"x")
    again = os.open(f"{mounts[1]}/gone{number}", os.O_RDWR)
    expect("opened anew, the file is as any other", lock("flock", again, fcntl.F_WRLCK), "EAGAIN")
    lock("flock", one, fcntl.F_UNLCK)
    expect("and can be locked", lock("flock", again, fcntl.F_WRLCK), 0)
    expect("and written", os.write(again, b"x"), 1)


def count(directory, kind, wanted, mark):
    """Without the lock two would read the same number, and write their lines over each other."""
    file, log, cycles, done = os.open(f"{directory}/counter", os.O_RDWR), os.open(f"{directory}/log", os.O_RDWR), 0, False
    while not done:
        expect("lock", lock(kind, file, fcntl.F_WRLCK, waits=True), 0)
        counted = int(os.pread(file, LINE, 0))
        done = counted >= int(wanted) and os.path.exists(mark)
        if not done:
            os.pwrite(file, b"%7d\n" % (counted + 1), 0)
            os.pwrite(log, b"%7d\n" % (counted + 1), os.fstat(log).st_size)
            cycles += 1
        expect("unlock", lock(kind, file, fcntl.F_UNLCK), 0)
    return cycles


def counts(mounts, wanted, mark):
    directories = [f"{mount}/counts" for mount in mounts]
    os.mkdir(directories[0])
    for name, text in [("counter", "%7d\n" % 0), ("log", "")]:
        with open(f"{directories[0]}/{name}", "w", encoding="ascii") as file:
            file.write(text)
    ends = []
    for number in range(6):
        reader, writer = os.pipe()
        if os.fork() == 0:
            os.write(writer, str(count(directories[number % 2], "fcntl", wanted, mark)).encode())
            os._exit(0)
        os.close(writer)
        ends.append(reader)
    cycles = [int(os.read(reader, 20) or -10**9) for reader in ends]
    with open(f"{directories[1]}/log", encoding="ascii") as log:
        lines = [int(line) for line in log]
    print(f"# cycles of each: {cycles}, lines: {len(lines)}")
    sys.exit(lines != list(range(1, sum(cycles) + 1)))


def take_delegation(kind, file):
    for _ in range(20):
        expect("lock and unlock", [lock(kind, file, fcntl.F_WRLCK), lock(kind, file, fcntl.F_UNLCK)], [0, 0])


def delegated(mounts):
    for kind in KINDS:
        for how in ["tries", "looks", "waits", "is_local"]:
            name = f"delegated-{kind}-{how}"
            first, second = open_both([mounts[0], mounts[how != "is_local"]], name)
            take_delegation(kind, first)
            expect(name, lock(kind, first, fcntl.F_WRLCK, 10, 5), 0)
            if how == "looks" and kind != "flock":
                expect(name, find(second, fcntl.F_RDLCK), (fcntl.F_WRLCK, 10, 5, 0))
            other = "flock" if kind == "flock" else "ofd"  # another owner also on the same mount
            if how != "waits":
                expect(name, lock(other, second, fcntl.F_RDLCK), "EAGAIN")
            events = []
            threading.Timer(0.1, lambda: (events.append("closed"), os.close(first))).start()
            expect(name, (lock(other, second, fcntl.F_WRLCK, waits=True), events), (0, ["closed"]))
            os.close(second)


def chase(path, places, rounds):
    """As Samba's ping_pong -rw: lock the next place, count there, unlock the last."""
    file = os.open(path, os.O_RDWR)
    for step in range(places * rounds):
        at = step % places * LINE
        expect("lock", lock("fcntl", file, fcntl.F_WRLCK, at, LINE, waits=True), 0)
        os.pwrite(file, b"%7d\n" % (int(os.pread(file, LINE, at)) + 1), at)
        expect("unlock", lock("fcntl", file, fcntl.F_UNLCK, (step - 1) % places * LINE, LINE), 0)


def ping_pong(mounts, rounds):
    """The first program runs longer, and alone at first: the others meet its delegation."""
    places, shares = 5, [20 * int(rounds)] + 3 * [int(rounds)]
    with open(f"{mounts[0]}/ring", "w+b", buffering=0) as file:
        file.write(b"%7d\n" % 0 * places)
        programs = [multiprocessing.Process(target=chase, args=(f"{mounts[n % 2]}/ring", places, share)) for n, share in enumerate(shares)]
        for program in programs:
            program.start()
            while programs[0].is_alive() and int(os.pread(file.fileno(), LINE, 0)) < 3:
                time.sleep(0.001)
        for program in programs:
            program.join()
            expect("a program's end", program.exitcode, 0)
        expect("the counters", os.pread(file.fileno(), 99, 0), b"%7d\n" % sum(shares) * places)


def heir(mounts, server):
    """On one CPU, the kernel gives the second process the owner id of the first."""
    os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
    mine, theirs = open_both(mounts, "heir")
    os.write(mine, b"x")
    os.fsync(mine)
    os.read(theirs, 1)
    try:
        first = os.fork()
        if first == 0:
            lock("fcntl", mine, fcntl.F_WRLCK)
            os.kill(int(server), signal.SIGSTOP)
            os.write(mine, b"y")
            os.kill(os.getpid(), signal.SIGKILL)
        os.waitpid(first, 0)
        second = os.fork()
        if second == 0:
            lock("fcntl", mine, fcntl.F_WRLCK, waits=True)
            time.sleep(1000)
        time.sleep(0.3)
    finally:
        os.kill(int(server), signal.SIGCONT)
    os.fsync(mine)
    time.sleep(SOON)
    seen = lock("fcntl", theirs, fcntl.F_WRLCK)
    kill(second)
    expect("the other mount's lock", seen, "EAGAIN")


def transact(path, number, times):
    base = sqlite3.connect(path, timeout=60, isolation_level=None)
    for turn in range(times):
        base.execute("begin immediate")
        counted = base.execute("select value from counter").fetchone()[0]
        base.execute("update counter set value = ?", (counted + 1,))
        base.execute("insert into line values (?, ?, ?)", (number, turn, os.urandom(300)))
        base.execute("commit")
    base.close()


def sqlite(mounts, journal, times):
    """Four programs change one database."""
    path = f"{mounts[0]}/{journal}.db"
    base = sqlite3.connect(path, isolation_level=None)
    expect("its journal", base.execute(f"pragma journal_mode = {journal}").fetchone()[0], journal)
    base.executescript("create table counter (value); insert into counter values (0); create table line (a, b, c);")
    base.close()
    programs = [multiprocessing.Process(target=transact, args=(f"{mounts[n % 2]}/{journal}.db", n, int(times)))
                for n in range(4)]
    for program in programs:
        program.start()
    for program in programs:
        program.join()
        expect("a program's end", program.exitcode, 0)
    for mount in mounts:
        base = sqlite3.connect(f"{mount}/{journal}.db")
        said_by = [base.execute(ask).fetchone()[0] for ask in
                   ["select value from counter", "select count(*) from line", "pragma integrity_check"]]
        base.close()
        expect(f"the database in {mount}", said_by, [4 * int(times), 4 * int(times), "ok"])


if __name__ == "__main__":
    {"excludes": excludes, "waits": waits, "gone": gone, "heir": heir, "counts": counts, "sqlite": sqlite,
     "delegated": delegated, "ping_pong": ping_pong}[sys.argv[3]](sys.argv[1:3], *sys.argv[4:])
