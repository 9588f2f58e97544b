"""For t0056: a tree of small files; is it the same, and which part of it is there?"""
import os
import random
import stat
import sys
import tarfile


def make(root, count):
    rng = random.Random(7)
    for i in range(int(count)):
        directory = f"{root}/d{i // 40:03}/e{i // 10 % 4}"
        os.makedirs(directory, exist_ok=True)
        path = f"{directory}/f{i:05}"
        if i % 25 == 24:
            os.symlink(f"f{i - 1:05}", path)
            continue
        with open(path, "wb") as f:
            f.write(rng.randbytes(rng.choice([0, 1, 300, 5000, 70000])))
        os.chmod(path, rng.choice([0o600, 0o644, 0o755, 0o444]))
        os.chown(path, rng.choice([0, 1000]), rng.choice([0, 1000]))
        os.utime(path, ns=(10**18 + i, 10**18 + 2 * i))


def facts(path):
    s = os.lstat(path)
    kind = stat.S_IFMT(s.st_mode)
    text = os.readlink(path) if stat.S_ISLNK(s.st_mode) else None
    if stat.S_ISREG(s.st_mode):
        with open(path, "rb") as f:
            text = f.read()
    size = 0 if stat.S_ISDIR(s.st_mode) else s.st_size
    mtime = s.st_mtime_ns if stat.S_ISREG(s.st_mode) else 0
    return kind, stat.S_IMODE(s.st_mode), s.st_uid, s.st_gid, size, mtime, text


def walk(root):
    return {os.path.relpath(os.path.join(top, name), root): facts(os.path.join(top, name))
            for top, directories, files in os.walk(root) for name in directories + files}


def same(want, have):
    """tar rounds times to seconds without its own format, so those are compared by them."""
    a, b = walk(want), walk(have)
    assert a.keys() == b.keys(), sorted(a.keys() ^ b.keys())[:5]
    for name in a:
        x, y = a[name], b[name]
        assert x[:5] + x[6:] == y[:5] + y[6:], (name, x[:6], y[:6])
        assert x[5] // 10**9 == y[5] // 10**9, (name, x[5], y[5])


def turns(first, second):
    """Each change by one is seen by the other at once."""
    for i in range(50):
        a, b = (first, second) if i % 2 else (second, first)
        os.makedirs(f"{a}/turns/n{i}", exist_ok=True)
        with open(f"{a}/turns/n{i}/file", "w", encoding="ascii") as f:
            f.write(str(i))
        os.chmod(f"{a}/turns/n{i}/file", 0o600 + i % 8)
        with open(f"{b}/turns/n{i}/file", encoding="ascii") as f:
            assert f.read() == str(i)
        assert os.stat(f"{b}/turns/n{i}/file").st_mode & 7 == i % 8
        os.rename(f"{a}/turns/n{i}/file", f"{a}/turns/n{i}/other")
        assert os.listdir(f"{b}/turns/n{i}") == ["other"]
        os.unlink(f"{b}/turns/n{i}/other")
        os.rmdir(f"{a}/turns/n{i}")
    os.rmdir(f"{first}/turns")


def unpack(archive, root, synced, kind):
    """As tar does it; now and then it asks for an fsync, and writes down how far it has got: at each step where changes wait."""
    with tarfile.open(archive, errorlevel=2) as tar, open(synced, "w", encoding="ascii") as out:  # a failed utime counts
        for i, m in enumerate(tar):
            tar.extract(m, root, numeric_owner=True)
            if kind == "waits":
                print(i + 1, file=out, flush=True)
            elif m.isreg() and i % 40 == 0:
                fd = os.open(os.path.join(root, m.name), os.O_RDONLY)
                os.fsync(fd)
                os.close(fd)
                print(i + 1, file=out, flush=True)


def prefix(archive, root, synced):
    """What is there is the beginning, and reaches to the last fsync. Each file but the last has its contents, also after a
    power cut (P11)."""
    with open(synced, encoding="ascii") as f:
        marks = [int(line) for line in f]
    with tarfile.open(archive) as tar:
        members = tar.getmembers()
        there = [os.path.lexists(os.path.join(root, m.name)) for m in members]
        count = sum(there)
        assert all(there[:count]), [members[i].name for i, x in enumerate(there[:count]) if not x]
        told = max(marks, default=0)
        assert count >= told, (count, told)
        for i, m in enumerate(members[:max(count - 1, told)], 1):
            path = os.path.join(root, m.name)
            if not m.isreg():
                continue
            s = os.stat(path)
            have = s.st_mode & 0o777, s.st_uid, int(s.st_mtime)
            assert have == (m.mode & 0o777, m.uid, int(m.mtime)), (path, have)
            with open(path, "rb") as f:
                assert f.read() == tar.extractfile(m).read(), (path, s.st_size)
    print(f"{count} of {len(members)} are there, {len(marks)} were synced")


{"make": make, "same": same, "turns": turns, "unpack": unpack, "prefix": prefix}[sys.argv[1]](*sys.argv[2:])
