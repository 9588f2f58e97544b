"""Prints a tree as a copy has to keep it, one line per name: to be compared with diff.
usage: tree.py DIRECTORY        without the times of ctime and atime, which no copy keeps"""
import hashlib, os, stat, sys

groups = {}  # files with several names: the first name stands for them

def contents(path, st):
    if stat.S_ISLNK(st.st_mode):
        return os.readlink(path)
    if stat.S_ISREG(st.st_mode):
        digest = hashlib.sha1()
        with open(path, "rb") as file:
            for piece in iter(lambda: file.read(1 << 20), b""):
                digest.update(piece)
        return digest.hexdigest().encode()
    return b"%d" % st.st_rdev if stat.S_ISCHR(st.st_mode) or stat.S_ISBLK(st.st_mode) else b""

def show(name):
    st = os.lstat(name)
    xattrs = b",".join(sorted(os.fsencode(x) + b"=" + os.getxattr(name, x, follow_symlinks=False)
                              for x in os.listxattr(name, follow_symlinks=False)
                              if not x.startswith("user.cairn.")))
    same = b"" if stat.S_ISDIR(st.st_mode) else groups.setdefault((st.st_dev, st.st_ino), name)
    size = st.st_size if stat.S_ISREG(st.st_mode) else 0
    print(repr(name), oct(st.st_mode), st.st_uid, st.st_gid, size, st.st_mtime_ns, repr(same),
          repr(contents(name, st)), repr(xattrs))
    if stat.S_ISDIR(st.st_mode):
        for below in sorted(os.listdir(name)):
            show(os.path.join(name, below))

os.chdir(sys.argv[1])
sys.setrecursionlimit(10000)
show(b".")
