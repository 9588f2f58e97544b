"""Two mounts of one cluster agree about names and attributes at once: what one changes, the other one has just looked at.

usage: agree.py MOUNT OTHER CHANGE    without a change: lists them. No step waits for time to pass.
"""
import errno
import os
import stat
import sys

ROUNDS = 20


def write(path, text="x"):
    with open(path, "w") as file:
        file.write(text)


def said(call, *args):
    try:
        call(*args)
        return "fine"
    except OSError as error:
        return errno.errorcode[error.errno]


def equal(got, wanted):
    if got != wanted:
        raise AssertionError(f"{got}, wanted {wanted}")


# Each gets the same path on both mounts. The other one has looked at it when it is changed here.

def chmod(here, there):
    write(here)
    for mode in (0o600, 0o640, 0o755):
        os.stat(there)
        os.chmod(here, mode)
        equal(stat.S_IMODE(os.stat(there).st_mode), mode)


def touch(here, there):
    write(here)
    for second in (5, 10**9, 7):
        os.stat(there)
        os.utime(here, (second, second))
        equal(os.stat(there).st_mtime, second)


def truncate(here, there):
    write(here)
    for size in (100, 0, 5000):
        os.stat(there)
        os.truncate(here, size)
        equal(os.stat(there).st_size, size)


def link(here, there):
    write(here)
    os.stat(there)
    equal(os.path.exists(there + ".link"), False)
    os.link(here, here + ".link")
    equal((os.stat(there).st_nlink, os.path.exists(there + ".link")), (2, True))
    os.unlink(here)
    equal((os.stat(there + ".link").st_nlink, os.path.exists(there)), (1, False))


def removed(here, there):
    """A file that is gone is not opened, and a directory that is gone has no files."""
    write(here)
    os.stat(there)
    os.unlink(here)
    equal(said(open, there), "ENOENT")
    os.mkdir(here)
    os.stat(there)
    os.rmdir(here)
    equal(said(write, there + "/x"), "ENOENT")


def moved(here, there):
    write(here)
    os.stat(there)
    os.rename(here, here + ".new")
    equal((said(os.stat, there), said(os.stat, there + ".new")), ("ENOENT", "fine"))


def replaced(here, there):
    """What is changed is what the name means now."""
    changes = (lambda path: os.chmod(path, 0o640), os.utime, lambda path: os.truncate(path, 3),
               lambda path: os.link(path, path + ".link"))
    for change in changes:
        write(here, "old")
        os.stat(there)
        write(here + ".new", "newer")
        os.replace(here + ".new", here)
        equal(said(change, there), "fine")
        equal(os.stat(there).st_ino, os.stat(here).st_ino)
    os.unlink(here)
    os.mkdir(here)
    os.stat(there)
    os.rmdir(here)
    os.mkdir(here)
    equal(said(write, there + "/x"), "fine")
    equal(os.listdir(here), ["x"])


def made(here, there):
    """A name that was not there a moment ago, and the times of its directory."""
    equal(os.path.exists(there), False)
    before = os.stat(os.path.dirname(there)).st_mtime_ns
    write(here)
    equal(os.path.exists(there), True)
    equal(os.stat(os.path.dirname(there)).st_mtime_ns > before, True)


CHANGES = {f.__name__: f for f in (chmod, touch, truncate, link, removed, moved, replaced, made)}


def main():
    if len(sys.argv) < 4:
        print(*CHANGES)
        return
    mounts, change = sys.argv[1:3], sys.argv[3]
    for number in range(ROUNDS):
        here, there = mounts if number % 2 == 0 else reversed(mounts)
        CHANGES[change](f"{here}/{change}{number}", f"{there}/{change}{number}")


main()
