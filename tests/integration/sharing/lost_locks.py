"""A mount stands still and loses its session. Who had a lock there changes nothing any more; all others go on.

usage: lost_locks.py MOUNT OTHER PID CASE     PID is the process of MOUNT, $LEADER and $CHUNKSERVER those of the servers
       sqlite      a transaction is stopped before each of its system calls in turn, and the other mount works meanwhile
       holders     each way to hold a lock, and each kind of change
       writers     the mount drops the unsynced writes of the holders, and sends those of all others again
"""
import contextlib
import ctypes
import errno
import fcntl
import mmap
import multiprocessing
import os
import signal
import socket
import sqlite3
import struct
import subprocess
import sys
import threading
import time
import traceback

import deadline

PATIENCE_S = 60
PR_SET_PDEATHSIG = 1
ROWS = 40
faults = []


def expect(what, seen, wanted):
    if seen != wanted:
        faults.append(f"{what}: {seen}, wanted {wanted}")


def said(call, *args):
    try:
        call(*args)
        return "ok"
    except OSError as error:
        return errno.errorcode[error.errno]
    except sqlite3.Error as error:
        return str(error)


class Program:
    """A process that runs a generator, each time up to its next value."""

    def __init__(self, steps, *args):
        self.pipe, theirs = multiprocessing.Pipe()
        self.pid = os.fork()
        if self.pid == 0:
            ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
            Program.own_pipe = theirs
            try:
                for value in steps(*args):
                    Program.pause(value)
            except Exception:
                theirs.send(traceback.format_exc())
            os._exit(0)

    @staticmethod
    def pause(value):
        Program.own_pipe.send(value)
        if not Program.own_pipe.recv():
            os._exit(0)

    def go_on(self):
        self.pipe.send(True)

    def value(self):
        return self.pipe.recv() if self.pipe.poll(PATIENCE_S) else "no answer"

    def step(self):
        self.go_on()
        return self.value()

    def end(self):
        self.pipe.send(False)
        os.waitpid(self.pid, 0)


@contextlib.contextmanager
def standing_still(pid):
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


# ---- SQLite ----

def before_system_calls(hook, kept=[]):
    """Calls hook(name) before SQLite's system calls, by xSetSystemCall of its default VFS."""
    library, word = ctypes.CDLL("libsqlite3.so.0"), ctypes.c_long
    library.sqlite3_vfs_find.restype = ctypes.POINTER(word)
    vfs = library.sqlite3_vfs_find(None)
    set_call = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_char_p, ctypes.c_void_p)(vfs[18])
    get_call = ctypes.CFUNCTYPE(ctypes.c_void_p, ctypes.c_void_p, ctypes.c_char_p)(vfs[19])
    form = ctypes.CFUNCTYPE(word, word, word, word, word, use_errno=True)
    for name in b"open", b"fcntl", b"pread", b"pread64", b"pwrite", b"pwrite64", b"unlink":
        if address := get_call(vfs, name):
            kept.append(form(lambda *args, name=name, call=form(address): (hook(name.decode()), call(*args))[1]))
            set_call(vfs, name, kept[-1])


def transfer(base, number):
    """Changes pages that are far apart, and adds one."""
    try:
        base.execute("begin immediate")
        base.execute("update account set money = money + 1 where id = 0")
        base.execute("update account set money = money - 1 where id = ?", (ROWS - 1,))
        base.execute("insert into done values (?, zeroblob(5000))", (number,))
        base.execute("commit")
    finally:
        if base.in_transaction:
            base.execute("rollback")


def connect(path):
    return sqlite3.connect(path, timeout=PATIENCE_S, isolation_level=None)


def make_database(path):
    with contextlib.closing(connect(path)) as base:
        base.executescript("begin; create table done (number, pad); create table account (id, money, pad);" +
                           "".join(f"insert into account values ({i}, 0, zeroblob(500));" for i in range(ROWS)) + "commit")


def stops_at(path, step):
    """One connection: a transaction that pauses before this system call, then more until one succeeds."""
    calls = []

    def hook(name):
        calls.append(name)
        if len(calls) == step:
            Program.pause(name)

    base = connect(path)
    base.execute("select * from done").fetchall()
    before_system_calls(hook)
    result = said(transfer, base, 1)
    yield result if step else len(calls)
    yield "ok" if any(said(transfer, base, 2) == "ok" for _ in range(3)) else said(transfer, base, 2)


def commits(path, dies):
    """With `dies`, it leaves half a transaction in the database, and the journal that undoes it."""
    writes = []

    def hook(name):
        writes.append(name)
        if "pwrite" in name and os.fstat(file).st_mtime_ns != before and len(writes) > 1 and "pwrite" in writes[-2]:
            writes.append("database")
        if writes.count("database") == 2:
            Program.pause("ok")

    base, file = connect(path), os.open(path, os.O_RDONLY)
    for number in 3, 4:
        transfer(base, number)
    if dies:
        before = os.fstat(file).st_mtime_ns
        before_system_calls(hook)
        transfer(base, 5)
    yield "has not died" if dies else "ok"


def state_of(path):
    try:
        with contextlib.closing(connect(path)) as base:
            numbers = [number for number, in base.execute("select number from done order by 1")]
            money = [money for money, in base.execute("select money from account where money != 0 order by id")]
            is_whole = base.execute("pragma integrity_check").fetchone()[0] == "ok"
    except sqlite3.Error as error:
        return str(error)
    return "malformed" if not is_whole else numbers if money == [len(numbers), -len(numbers)] else f"money {money} after {numbers}"


def sqlite(here, there, pid):
    make_database(f"{there}/count")
    counter = Program(stops_at, f"{here}/count", 0)
    names = [(f"{step}-{dies}", step, dies) for step in range(1, counter.value() + 1) for dies in (False, True)]
    counter.end()
    expect("enough system calls", len(names) > 40, True)
    for name, _, _ in names:
        make_database(f"{there}/{name}")
    programs = [Program(stops_at, f"{here}/{name}", step) for name, step, _ in names]
    calls = [program.value() for program in programs]
    for name, _, _ in names:  # the other mount takes the delegations, as a program does that polls for the lock
        fd = os.open(f"{there}/{name}", os.O_RDWR)
        os.pread(fd, 1, 0)
        os.close(fd)
    with standing_still(pid):
        for program in programs:
            program.go_on()
        others = [Program(commits, f"{there}/{name}", dies) for name, _, dies in names]
        for other in others:
            expect("the other mount's transactions", other.value(), "ok")
        for other in reversed(others):
            other.end()
        with standing_still(int(os.environ["LEADER"])):  # the mount takes the waiting calls before it hears of its loss
            os.kill(pid, signal.SIGCONT)
            time.sleep(0.5)
    results = [program.value() for program in programs]
    for (name, _, _), program, call, result in zip(names, programs, calls, results):
        expect(f"{name}, before {call}: its result", "ok" if result in ("disk I/O error", "unable to open database file") else result, "ok")
        again = program.step()
        program.end()
        expect(f"{name}, before {call}: the connection goes on", again, "ok")
        state, later = state_of(f"{there}/{name}"), [2] * (again == "ok") + [3, 4]
        if state != later or result == "ok":
            expect(f"{name}, before {call}: the database", state, [1] + later)


# ---- who holds a lock ----

def lock_range(fd, how, start, length, command=fcntl.F_SETLK):
    fcntl.fcntl(fd, command, struct.pack("hhqqi4x", how, os.SEEK_SET, start, length, 0))


def opened(path, flags=os.O_RDWR | os.O_CREAT):
    return os.open(path, flags, 0o644)


def in_thread(call, *args):
    results = []
    thread = threading.Thread(target=lambda: results.append(call(*args)))
    thread.start()
    thread.join()
    return results[0]


def in_child(call, *args, is_orphan=False):
    reader, writer = os.pipe()
    if (pid := os.fork()) == 0:
        parent = os.getpid()
        if is_orphan and os.fork() != 0:
            os._exit(0)
        while is_orphan and os.getppid() == parent:
            time.sleep(0.01)
        os.write(writer, call(*args).encode())
        os._exit(0)
    os.close(writer)
    os.waitpid(pid, 0)
    return os.read(reader, 100).decode()


def command(*words):
    return "ok" if subprocess.run(words, check=False, stderr=subprocess.DEVNULL).returncode == 0 else "EIO"


CHANGES = {
    "create": lambda top, fd: os.close(opened(f"{top}/new")),
    "mkdir": lambda top, fd: os.mkdir(f"{top}/new"),
    "mkfifo": lambda top, fd: os.mkfifo(f"{top}/new"),
    "symlink": lambda top, fd: os.symlink("file", f"{top}/new"),
    "link": lambda top, fd: os.link(f"{top}/file", f"{top}/new"),
    "rename": lambda top, fd: os.rename(f"{top}/file", f"{top}/new"),
    "unlink": lambda top, fd: os.unlink(f"{top}/file"),
    "rmdir": lambda top, fd: os.rmdir(f"{top}/directory"),
    "chmod": lambda top, fd: os.fchmod(fd, 0o600),
    "setxattr": lambda top, fd: os.setxattr(fd, "user.new", b"1"),
    "removexattr": lambda top, fd: os.removexattr(fd, "user.old"),
    "truncate": lambda top, fd: os.ftruncate(fd, 1),
    "O_TRUNC": lambda top, fd: os.close(opened(f"{top}/file", os.O_WRONLY | os.O_TRUNC)),
    "fallocate": lambda top, fd: os.posix_fallocate(fd, 0, 9000),
    "write": lambda top, fd: os.pwrite(fd, b"new", 0),
    "long write": lambda top, fd: os.pwrite(fd, b"n" * (256 << 10), 0),
}


def changes(top, change, locks):
    """The change waits in the kernel while the mount stands still. A holder tries it again, and once more without its lock."""
    lock, fd = opened(f"{top}/lock"), opened(f"{top}/file")
    if locks:
        fcntl.lockf(lock, fcntl.LOCK_EX)
    for name in "file", "directory", "new":  # the kernel then sends the change itself, and no lookup
        os.path.exists(f"{top}/{name}")
    yield "ready"
    yield said(change, top, fd)
    yield said(change, top, fd)
    yield said(fcntl.lockf, lock, fcntl.LOCK_UN), said(change, top, fd)


def reads_its_journal(top):
    """The read waits when the mount learns of the loss. It is not of the locked file, and that file has unwritten bytes."""
    fcntl.lockf(opened(f"{top}/database"), fcntl.LOCK_EX)
    writer, reader = opened(f"{top}/journal"), opened(f"{top}/journal", os.O_RDWR | os.O_DIRECT)
    os.pwrite(writer, b"new", 0)
    yield "ready"
    yield said(os.preadv, reader, [mmap.mmap(-1, 4096)], 4096)


def tests_from_a_child(top):
    """As CTDB's helper does. The child's first lock waits while the mount stands still."""
    def child():
        os.close(held)
        fd = opened(f"{top}/tested")
        yield "ready"
        while True:
            yield said(fcntl.lockf, fd, fcntl.LOCK_EX, 1, 1)

    fcntl.lockf(held := opened(f"{top}/tested"), fcntl.LOCK_EX, 1)
    tester = Program(child)
    yield tester.value()
    yield tester.step(), said(fcntl.lockf, held, fcntl.LOCK_UN), tester.step()


def contents(top):
    with open(f"{top}/file", "rb") as file:
        return sorted(os.listdir(top)), file.read(), os.listxattr(file.fileno()), os.fstat(file.fileno()).st_mode


def each_way(top):
    """Takes locks in each way, in programs of their own. Yields what each may do: the name, the program, the right result."""
    def change():
        return said(os.mkdir, f"{top}/{os.urandom(8).hex()}")

    def touch():
        return command("touch", f"{top}/{os.urandom(8).hex()}")

    def flock(fd):
        fcntl.flock(fd, fcntl.LOCK_EX)

    def ranged(fd):
        lock_range(fd, fcntl.F_WRLCK, 10, 10)

    def unlock(fd, start, length):
        return said(lock_range, fd, fcntl.F_UNLCK, start, length)

    def locks_anew(fd, name, *before):
        """A child that has only a descriptor of its own."""
        def child():
            os.close(fd)
            return " ".join([call() for call in before] + [said(lock_range, opened(f"{top}/{name}"), fcntl.F_WRLCK, 0, 1)])
        return in_child(child)

    def maps(_):
        file = opened(f"{top}/mapped")
        return in_child(lambda: str(mmap.mmap(file, 1).write(b"x"))) or "SIGBUS"

    def changes_read_page(name):
        """The page is back in the kernel, so that the mount sees only its write-back."""
        with open(f"{top}/{name}", "rb") as file:
            page = mmap.mmap(opened(file.name), 3)
            os.pread(file.fileno(), 3, 0)
            page.write(b"new")
            result, end = said(page.flush), deadline.after(PATIENCE_S)
            while result != "ok" and os.pread(file.fileno(), 3, 0) != b"old" and time.monotonic() < end:
                time.sleep(0.01)
            return result, os.pread(file.fileno(), 3, 0)

    def way(name, before, after):
        fd = opened(f"{top}/{name}")
        before(fd)
        yield "ready"
        yield after(fd)

    def earlier_child(name):
        child = Program(way, f"{name} too", lambda fd: 0, lambda fd: change())
        child.value()
        time.sleep(2 / os.sysconf("SC_CLK_TCK"))  # the kernel counts start times in ticks
        yield from way(name, flock, lambda fd: (child.step(), change(), child.end())[:2])

    def passed_on(name, lock, is_late=False, is_kept=True):
        """An older process gets the locked descriptor through a socket, before or after the loss."""
        def receiver():
            ours.close()
            fd = None if is_late else socket.recv_fds(theirs, 1, 1)[1][0]
            yield "ready"
            before = change()
            fd = fd or socket.recv_fds(theirs, 1, 1)[1][0]
            yield before, change(), touch(), said(os.close, fd), change()

        ours, theirs = socket.socketpair()
        child = Program(receiver)
        time.sleep(2 / os.sysconf("SC_CLK_TCK"))
        lock(fd := opened(f"{top}/{name}"))
        socket.send_fds(ours, [b"x"], [fd])
        if not is_kept:
            os.close(fd)
        yield child.value()
        yield (child.step(), child.end())[0]

    def opens_for_a_child(name):
        """The fcntl lock is the child's alone."""
        time.sleep(2 / os.sysconf("SC_CLK_TCK"))
        fd = opened(f"{top}/{name}")
        child = Program(lambda: iter([ranged(fd) or "ready", "ok"]))
        yield child.value()
        yield (change(), child.end())[0]

    def background_job(name):
        """The shell that took the lock has ended. Its job appends to the locked file."""
        script = 'exec 9>> "$1" 8<&0; flock 9; (read -r _ <&8; echo new >> "$1" && echo ok || echo EIO) &'
        shell = subprocess.Popen(["sh", "-c", script, "sh", f"{top}/{name}"], text=True,
                                 stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        shell.wait()
        yield "ready"
        yield shell.communicate("\n")[0].strip()

    for name, before, after, wanted in [
        ("another thread", ranged, lambda fd: in_thread(change), "EIO"),
        ("the locking thread has ended", lambda fd: in_thread(flock, fd), lambda fd: change(), "EIO"),
        ("a shell whose flock(1) has ended", lambda fd: subprocess.run(["flock", str(fd)], pass_fds=[fd], check=True),
         lambda fd: (change(), touch()), ("EIO", "EIO")),
        ("an orphan with the descriptor", flock, lambda fd: in_child(change, is_orphan=True), "EIO"),
        ("an orphan that opens the file again", flock,
         lambda fd: in_child(lambda: (opened(f"{top}/an orphan that opens the file again"), change())[1], is_orphan=True), "EIO"),
        ("a child with an open file description lock", lambda fd: lock_range(fd, fcntl.F_WRLCK, 0, 0, fcntl.F_OFD_SETLK),
         lambda fd: in_child(change), "EIO"),
        ("a pid namespace", flock, lambda fd: command("unshare", "--pid", "--fork", "touch", f"{top}/inside"), "EIO"),
        ("a mapping of another file", flock, maps, "SIGBUS"),
        ("a page without a lock", lambda fd: 0, lambda fd: changes_read_page("a page without a lock"), ("ok", b"new")),
        ("a page that was read", flock, lambda fd: changes_read_page("unlocked before"), ("EIO", b"old")),
        ("a second descriptor", ranged, lambda fd: said(os.pread, opened(f"{top}/a second descriptor"), 1, 0), "ENOLCK"),
        ("a part is unlocked", ranged, lambda fd: (unlock(fd, 12, 2), change(), unlock(fd, 10, 10), change()), ("ok", "EIO", "EIO", "ok")),
        ("locked again", ranged, lambda fd: (said(ranged, fd), change(), said(ranged, opened(f"{top}/locked again")), change()), ("EIO", "EIO", "ok", "ok")),
        ("more is locked", ranged, lambda fd: (said(lock_range, opened(f"{top}/more is locked"), fcntl.F_WRLCK, 0, 1), change()), ("EIO", "EIO")),
        ("a child locks the file", ranged, lambda fd: locks_anew(fd, "a child locks the file", change), "ok EIO"),
        ("a child locks another file", ranged, lambda fd: locks_anew(fd, "not locked"), "ok"),
        ("a second flock", flock, lambda fd: said(flock, opened(f"{top}/a second flock")), "EIO"),
        ("closed and locked again", flock, lambda fd: (os.close(fd), said(flock, opened(f"{top}/closed and locked again")))[1], "ok"),
        ("closed", flock, lambda fd: (os.close(fd), change())[1], "ok"),
        ("unlocked before", lambda fd: (ranged(fd), unlock(fd, 10, 10)), lambda fd: change(), "ok"),
        ("a command of a process with a fcntl lock", ranged, lambda fd: touch(), "ok"),
        ("a mapping without a lock", lambda fd: 0, maps, "1"),
    ]:
        with open(f"{top}/{name}", "wb") as file:
            file.write(b"old")
        yield name, Program(way, name, before, after), wanted
    yield "a child from before", Program(earlier_child, "a child from before"), ("ok", "EIO")
    for name, wanted, *how in [
        ("sent", ("EIO", "EIO", "EIO"), flock),
        ("sent and closed", ("EIO", "EIO", "EIO"), flock, False, False),
        ("received after the loss", ("ok", "EIO", "EIO"), flock, True),
        ("sent with an open file description lock", ("EIO", "EIO", "ok"), lambda fd: lock_range(fd, fcntl.F_WRLCK, 0, 0, fcntl.F_OFD_SETLK)),
    ]:
        yield name, Program(passed_on, name, *how), wanted + ("ok", "ok")
    yield "the opener of a child's fcntl lock", Program(opens_for_a_child, "opened for a child"), "ok"
    yield "a background job", Program(background_job, "a background job"), "EIO"
    yield "a thread that has ended opened the locked file", Program(
        way, "no lock", lambda fd: in_thread(opened, f"{top}/another thread"), lambda fd: change()), "ok"
    yield "the locked file is open", Program(way, "another thread", lambda fd: 0, lambda fd: (change(), said(os.pread, fd, 1, 0), said(ranged, fd))), ("ok",) * 3


def holders(here, there, pid):
    names = [(f"{name}-{locks}", change, locks) for name, change in CHANGES.items() for locks in (True, False)]
    for name, _, _ in names:
        os.makedirs(f"{there}/{name}/directory")
        os.close(opened(f"{there}/{name}/lock"))
        with open(f"{there}/{name}/file", "wb") as file:
            file.write(b"old")
        os.setxattr(f"{there}/{name}/file", "user.old", b"1")
    untouched = contents(f"{there}/{names[0][0]}")
    with open(f"{there}/mapped", "wb") as file:
        file.write(b"old")
    ways = list(each_way(here))
    programs = [Program(changes, f"{here}/{name}", change, locks) for name, change, locks in names]
    for program in programs + [program for _, program, _ in ways]:
        expect("a program's start", program.value(), "ready")
    for name, _, _ in names:  # else the writes would be buffered, and would not wait
        contents(f"{there}/{name}")
    with open(f"{there}/journal", "wb") as file:
        file.write(bytes(8192))
    reader = Program(reads_its_journal, here)
    expect("the reader's start", reader.value(), "ready")
    tester = Program(tests_from_a_child, here)
    expect("the tester's start", tester.value(), "ready")
    with standing_still(pid):
        for program in programs + [reader, tester]:
            program.go_on()
        fcntl.lockf(opened(f"{there}/{names[0][0]}/lock"), fcntl.LOCK_EX)
    expect("a child's lock that waited, the unlock, and its next lock", tester.value(), ("EIO", "EIO", "ok"))
    expect("a read that waited", reader.value(), "ENOLCK")
    for (name, _, locks), program in zip(names, programs):
        expect(f"{name}: a call that waited", program.value(), "EIO" if locks else "ok")
        if locks:
            expect(f"{name}: a later call", program.step(), "EIO")
            expect(f"{name}: the files", contents(f"{there}/{name}"), untouched)
            expect(f"{name}: the unlock, and a call after it", program.step(), ("EIO", "ok"))
        expect(f"{name}: it has taken effect", said(contents, f"{there}/{name}") != "ok" or contents(f"{there}/{name}") != untouched, True)
    for name, program, wanted in ways:
        expect(name, program.step(), wanted)
    for program in programs + [reader, tester] + [program for _, program, _ in ways]:
        program.end()


# ---- whose writes are sent again ----

def appends(top, name, lock):
    """To two files. It has a lock on the first one, unless `lock` is None."""
    fds = [opened(f"{top}/{name}.{number}", os.O_WRONLY | os.O_APPEND) for number in (1, 2)]
    for fd in fds:
        os.write(fd, b"old")
        os.fsync(fd)
    if lock:
        lock(fds[0], fcntl.LOCK_EX)
    yield "ready"
    yield [said(os.write, fd, b"new") for fd in fds]
    yield [said(os.fsync, fd) for fd in fds]


def writers(here, there, pid):
    locks = {"flock": fcntl.flock, "unrelated": None, "fcntl": fcntl.lockf}
    for name in locks:
        for number in 1, 2:
            os.close(opened(f"{there}/{name}.{number}"))
    programs = {name: Program(appends, here, name, lock) for name, lock in locks.items()}
    for name, program in programs.items():
        expect(f"{name}: its start", program.value(), "ready")
    with contextlib.ExitStack() as stack:
        with standing_still(int(os.environ["CHUNKSERVER"])):  # so that the mount syncs nothing
            for name, program in programs.items():
                expect(f"{name}: its writes", program.step(), ["ok"] * 2)
            stack.enter_context(standing_still(pid))
        with open(f"{there}/flock.1", "rb") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
    for name, program in programs.items():
        expect(f"{name}: its syncs", program.step(), ["EIO" if locks[name] else "ok"] * 2)
    for name, program in programs.items():
        program.end()
        for path in (f"{top}/{name}.{number}" for top in (there, here) for number in (1, 2)):
            with open(path, "rb") as file:
                expect(path, file.read(), b"old" if locks[name] else b"oldnew")


if __name__ == "__main__":
    case = sys.argv[4]
    os.mkdir(f"{sys.argv[2]}/{case}")
    {"sqlite": sqlite, "holders": holders, "writers": writers}[case](f"{sys.argv[1]}/{case}", f"{sys.argv[2]}/{case}", int(sys.argv[3]))
    sys.exit("\n".join(faults) or 0)
