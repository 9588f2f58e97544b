#!/usr/bin/env python3
"""Makes a tree that has everything a file system can hold, the same for the same seed.

usage: everything.py DIRECTORY [FILES]        FILES small files (20000), and one of each oddity; SEED=1; needs root

Small files with modes, owners and dates from 1902 to 2200; holes; hard links across directories; symbolic links to anywhere; fifos,
sockets, devices; names of any bytes; extended attributes, ACLs, capabilities; and 1,000 directories in each other (LEVELS)."""
import os, random, socket, stat, struct, sys

chance = random.Random(int(os.environ.get('SEED', 1)))
NS = 10**9
FIRST, LAST = -2145916800 * NS, 7258118400 * NS  # 1902 and 2200
LEVELS = int(os.environ.get('LEVELS', 1000))


def date(path):
    """Own dates, links too: what is made later in a directory changes the directory's, so these come last."""
    at = chance.randrange(FIRST, LAST)
    os.utime(path, ns=(at, at + chance.randrange(NS)), follow_symlinks=False)


def put(path, data=b''):
    with open(path, 'wb') as f:
        f.write(data)


def acl(*entries):
    """The kernel's form: version 2, then tag, rights and id of each, in this order of tags."""
    return struct.pack('<I', 2) + b''.join(struct.pack('<HHI', *e) for e in entries)


OWNER, USER, GROUP, NAMED_GROUP, MASK, OTHER, NOBODY = 1, 2, 4, 8, 16, 32, 0xffffffff
SHARED = acl((OWNER, 7, NOBODY), (USER, 5, 1234), (GROUP, 4, NOBODY), (NAMED_GROUP, 6, 2345), (MASK, 6, NOBODY), (OTHER, 0, NOBODY))
MAY_BIND = struct.pack('<IIIII', 0x02000001, 1 << 10, 0, 0, 0)  # cap_net_bind_service=ep


def small_files(top, count):
    directory = top
    for n in range(count):
        if n % 100 == 0:
            directory = f'{top}/part{n // 100:03}'
            os.mkdir(directory)
        path = f'{directory}/file{n:05}'
        put(path, chance.randbytes(chance.choice((0, 1, 100, 1000, 4096, chance.randrange(8192)))))
        if n % 3 == 0:
            os.chown(path, chance.choice((0, 1000, 65534)), chance.choice((0, 1000, 100000)))
        os.chmod(path, chance.choice((0o644, 0o600, 0o755, 0o444, 0, 0o4755, 0o2755, 0o6711, 0o1644)))
        if n % 50 == 7:
            os.link(path, f'{top}/part000/link{n:05}')


def holes(top):
    os.mkdir(top)
    for name, size, pieces in (('front', 10 << 20, [(10 << 20) - 5000]), ('middle', 70 << 20, [0, 66 << 20]), ('end', 30 << 20, [0]),
                               ('nothing', 1 << 28, []), ('many', 8 << 20, range(0, 8 << 20, 256 << 10)), ('odd', 5000001, [4097])):
        with open(f'{top}/{name}', 'wb') as f:
            for at in pieces:
                f.seek(at)
                f.write(chance.randbytes(5000))
            f.truncate(size)


def names(top):
    os.mkdir(top)
    for n, name in enumerate((b'-rf', b' ', b'two  spaces ', b'new\nline', b'\xff\xfe not utf-8', 'grün, 雪, ☃'.encode(), b'*?[a]', b'"\'`$(x)',
                              b'back\\slash', b'~', b'#hash', b'...', b'.hidden', b'x' * 255, b'tab\t', b'\x01\x7f', b'a:b', b'CON')):
        put(os.fsencode(top) + b'/' + name, b'%d' % n)
        os.mkdir(os.fsencode(top) + b'/' + name[:250] + b'.d')


def links(top):
    os.mkdir(top)
    put(f'{top}/file')
    for name, target in (('good', 'file'), ('dangling', 'nowhere'), ('absolute', '/etc/passwd'), ('itself', 'itself'), ('up', '../..'),
                         ('long', '../' * 1300 + 'x'), ('odd', 'a\nb'), ('directory', '.')):
        os.symlink(target, f'{top}/{name}')
        os.chown(f'{top}/{name}', 1000, 1000, follow_symlinks=False)
    os.link(f'{top}/dangling', f'{top}/dangling-too', follow_symlinks=False)


def special(top):
    os.mkdir(top)
    os.mkfifo(f'{top}/fifo', 0o640)
    os.mknod(f'{top}/null', stat.S_IFCHR | 0o666, os.makedev(1, 3))
    os.mknod(f'{top}/disk', stat.S_IFBLK | 0o660, os.makedev(259, 70000))
    os.link(f'{top}/fifo', f'{top}/fifo-too')
    with socket.socket(socket.AF_UNIX) as s:
        here = os.open(top, os.O_RDONLY)
        s.bind(f'/proc/self/fd/{here}/socket')
        os.close(here)


def attributes(top):
    os.mkdir(top)
    for name in 'plain', 'program', 'shared', 'trusted':
        put(f'{top}/{name}', b'x')
    os.setxattr(f'{top}/plain', 'user.empty', b'')
    os.setxattr(f'{top}/plain', 'user.binary', bytes(range(256)) * 8)
    os.setxattr(f'{top}/plain', 'user.ü b', b'x')
    os.setxattr(f'{top}/trusted', 'trusted.overlay.opaque', b'y')
    os.chmod(f'{top}/program', 0o755)
    os.setxattr(f'{top}/program', 'security.capability', MAY_BIND)
    os.setxattr(f'{top}/shared', 'system.posix_acl_access', SHARED)
    os.mkdir(f'{top}/project')
    os.setxattr(f'{top}/project', 'system.posix_acl_default', SHARED)
    os.setxattr(f'{top}/project', 'user.directory', b'too')
    put(f'{top}/project/inherits')
    os.mkdir(f'{top}/project/inherits.d')


def deep(top):
    """By steps: a path may have 4,096 bytes at most."""
    start = os.open('.', os.O_RDONLY)
    os.mkdir(top)
    os.chdir(top)
    for _ in range(LEVELS):
        os.mkdir('d')
        os.chdir('d')
    put('bottom', b'here')
    os.fchdir(start)
    os.close(start)


def main():
    top, count = sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else 20000
    os.umask(0o022)
    os.mkdir(top)
    os.mkdir(f'{top}/small')
    small_files(f'{top}/small', count)
    for make in holes, names, links, special, attributes, deep:
        make(f'{top}/{make.__name__}')
    os.mkdir(f'{top}/closed')
    put(f'{top}/closed/file', b'x')
    for path, mode in (f'{top}/closed', 0o500), (f'{top}/small/part000', 0o3777), (f'{top}/names', 0o2755):
        os.chmod(path, mode)
    sys.setrecursionlimit(10 * LEVELS)
    for directory, directories, files in os.walk(os.fsencode(top), topdown=False):
        for path in (directory + b'/' + name for name in files + directories):
            if os.path.islink(path) or not os.path.isdir(path):
                date(path)
        date(directory)


main()
