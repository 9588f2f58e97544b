"""Two mounts of one cluster are one file system, whatever fails meanwhile.

usage: two_mounts.py MOUNT OTHER SECONDS steps [SEED]    one program: each step is compared with a model on both mounts at once
       two_mounts.py MOUNT OTHER SECONDS turns           six programs: a counter of names and times, under a lock that is a directory
       two_mounts.py MOUNT OTHER PID silent              changes while the other mount, of this process, stands still
       two_mounts.py MOUNT OTHER ROUNDS busy             rights and times of a directory in which both mounts create
"""
import errno
import itertools
import multiprocessing
import os
import random
import signal
import stat
import struct
import sys
import time


def said(call, *args):
    try:
        call(*args)
        return "fine"
    except OSError as error:
        return errno.errorcode[error.errno]


def look(path):
    try:
        seen = os.lstat(path)
        return stat.S_IMODE(seen.st_mode), seen.st_size, seen.st_nlink
    except OSError as error:
        return errno.errorcode[error.errno]


def step(files, chance, path, other):
    """What to call, and what it must say; the model is changed already."""
    known, action = path in files, chance.choice(["make", "make", "chmod", "cut", "unlink", "rename", "rename", "link"])
    wanted = "fine" if known else "ENOENT"
    if action == "make":
        if not known:
            files[path] = {"mode": 0o644, "size": 0}
        return os.mknod, ["path", 0o644], "EEXIST" if known else "fine"
    if action == "chmod":
        mode = chance.choice([0o600, 0o640, 0o755])
        if known:
            files[path]["mode"] = mode
        return os.chmod, ["path", mode], wanted
    if action == "cut":
        size = chance.randrange(9000)
        if known:
            files[path]["size"] = size
        return os.truncate, ["path", size], wanted
    if action == "unlink":
        files.pop(path, None)
        return os.unlink, ["path"], wanted
    if action == "rename":
        if known and files[path] is not files.get(other):
            files[other] = files.pop(path)
        return os.rename, ["path", "other"], wanted
    if known and other in files:
        wanted = "EEXIST"
    elif known:
        files[other] = files[path]
    return os.link, ["path", "other"], wanted


def steps(mounts, seconds, seed=None):
    seed = int(seed or time.time())
    chance, files, end, count = random.Random(seed), {}, time.monotonic() + float(seconds), 0
    names = [f"{directory}/{name}" for directory in ("steps", "steps/a", "steps/b") for name in "xyz"]
    for directory in ("steps", "steps/a", "steps/b"):
        os.mkdir(f"{mounts[0]}/{directory}")
    print(f"# seed={seed}", flush=True)
    while time.monotonic() < end:
        path, other, by = chance.choice(names), chance.choice(names), chance.randrange(2)
        call, args, wanted = step(files, chance, path, other)
        places = {"path": f"{mounts[by]}/{path}", "other": f"{mounts[by]}/{other}"}
        got = said(call, *[places.get(arg, arg) for arg in args])
        if got != wanted:
            sys.exit(f"# step {count}, {call.__name__} {path} {other}: {got}, wanted {wanted}")
        for mount in (1 - by, by):
            for name in (path, other, chance.choice(names)):
                file, seen = files.get(name), look(f"{mounts[mount]}/{name}")
                links = sum(other_file is file for other_file in files.values())
                if seen != ((file["mode"], file["size"], links) if file else "ENOENT"):
                    sys.exit(f"# step {count}, {call.__name__} {path} {other} by mount {by}: {mount} sees {name} as {seen}, not {file}")
        count += 1
    print(f"# {count} steps")


def take_turns(directory, end):
    """Each turn finds the counter as the last one left it: a name, a link target and a time. Returns the turns."""
    turns = 0
    while time.monotonic() < end:
        if said(os.mkdir, f"{directory}/lock") != "fine":
            time.sleep(random.random() / 100)
            continue
        (name,) = [name for name in os.listdir(directory) if name.startswith("n")]
        count = int(os.readlink(f"{directory}/link"))
        if (int(name[1:]), int(os.stat(f"{directory}/{name}").st_mtime)) != (count, count):
            raise AssertionError(f"{name}, link {count}, time {os.stat(f'{directory}/{name}').st_mtime}")
        count += 1
        os.rename(f"{directory}/{name}", f"{directory}/n{count}")
        os.utime(f"{directory}/n{count}", (count, count))
        os.unlink(f"{directory}/link")
        os.symlink(str(count), f"{directory}/link")
        os.rmdir(f"{directory}/lock")
        turns += 1
    return turns


def turns(mounts, seconds):
    os.mkdir(f"{mounts[0]}/turns")
    os.mknod(f"{mounts[0]}/turns/n0")
    os.utime(f"{mounts[0]}/turns/n0", (0, 0))
    os.symlink("0", f"{mounts[0]}/turns/link")
    end, ends = time.monotonic() + float(seconds), []
    for number in range(6):
        reader, writer = os.pipe()
        if os.fork() == 0:
            os.write(writer, str(take_turns(f"{mounts[number % 2]}/turns", end)).encode())
            os._exit(0)
        os.close(writer)
        ends.append(reader)
    done = [int(os.read(reader, 20) or -10**9) for reader in ends]
    last = int(os.readlink(f"{mounts[1]}/turns/link"))
    print(f"# turns of each: {done}, counted: {last}")
    sys.exit(sum(done) != last)


def silent(mounts, pid):
    """The other mount keeps the file and cannot give it back: one change waits until it has stopped to believe it."""
    paths = [f"{mount}/silent" for mount in mounts]
    os.mknod(paths[0], 0o644)
    os.stat(paths[1])
    os.kill(int(pid), signal.SIGSTOP)
    begun = time.monotonic()
    os.chmod(paths[0], 0o600)
    waited = time.monotonic()
    os.chmod(paths[0], 0o640)
    again = time.monotonic()
    os.kill(int(pid), signal.SIGCONT)
    print(f"# waited {waited - begun:.2f} s, then {again - waited:.2f} s")
    sys.exit(look(paths[1])[0] != 0o640 or waited - begun > 8 or again - waited > 2)


def create_all_the_time(directory):
    for number in itertools.count():
        os.mknod(f"{directory}/{os.getpid()}.{number}")


def as_user(call, *args):
    os.seteuid(1000)
    result = said(call, *args)
    os.seteuid(0)
    return result


def busy(mounts, rounds):
    """L52: the first mount changes the directory, and the next call on the other one shows it."""
    one, other = [f"{mount}/busy" for mount in mounts]
    entries = [(1, 7, 0), (2, 0, 1000), (4, 7, 0), (16, 7, 0), (32, 7, 0)]
    all_but_the_user = struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)
    os.mkdir(one)
    os.chdir(mounts[1])
    for directory in one, other:
        multiprocessing.Process(target=create_all_the_time, args=(directory,), daemon=True).start()
    for number, (change, *args, wanted) in enumerate(int(rounds) * [
            (os.chmod, 0o777, "fine"), (os.setxattr, "system.posix_acl_access", all_but_the_user, "EACCES"),
            (os.removexattr, "system.posix_acl_access", "fine"), (os.chmod, 0, "EACCES")]):
        change(one, *args)
        for name in range(20):
            assert as_user(os.mknod, f"busy/user.{number}.{name}") == wanted, (change, wanted)
        os.mkdir(f"{one}/directory.{number}")
        assert os.stat(other).st_nlink == 3 + number


if __name__ == "__main__":
    {"steps": steps, "turns": turns, "silent": silent, "busy": busy}[sys.argv[4]](sys.argv[1:3], *sys.argv[3:4], *sys.argv[5:])
