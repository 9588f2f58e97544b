#!/usr/bin/env python3
"""The same random operations of several users in two directories: each answer, and all that is there, must be the same.

usage: same_as_local.py LOCAL MOUNT [STORIES [STEPS]]        SEED=1 is the first story's; needs root

A difference is printed with the shortest list of operations that still shows it."""
import ctypes, errno, hashlib, multiprocessing, os, random, shutil, stat, struct, sys, time

import deadline

USERS = {'root': (0, 0, []), 'owner': (1001, 1001, [2000]), 'member': (1002, 1002, [2000]), 'stranger': (1003, 1003, [2001, 2002])}
UIDS, GIDS = [0, 1001, 1002, 1003], [0, 1001, 1002, 1003, 2000, 2001, 2002]
DIRECTORIES, NAMES = ['', 'd/', 'e/', 'd/sub/'], ['a', 'b', 'c', 'd', 'e', 'sub']
SIZES = [0, 1, 100, 4095, 4096, 5000, 12288, 70000, 131072, (1 << 20) + 3000]
SHOWN = 1 << 21  # more than any file has
ACL, DEFAULT_ACL = 'system.posix_acl_access', 'system.posix_acl_default'
libc = ctypes.CDLL(None, use_errno=True)


def call(function, *args):
    if function(*args) < 0:
        raise OSError(ctypes.get_errno(), '')


def digest(data):
    return [len(data), hashlib.md5(data).hexdigest()]


def look(s):
    return [oct(s.st_mode), s.st_nlink, s.st_uid, s.st_gid, 0 if stat.S_ISDIR(s.st_mode) else s.st_size]


class Side:
    """One user's view of one of the directories; `files` are what he has open there."""
    def __init__(self, root):
        self.root, self.files = root, {}

    def at(self, name):
        return os.path.join(self.root, name)

    def fd(self, slot):
        if slot not in self.files:
            raise OSError(errno.EBADF, '')
        return self.files[slot]

    def open(self, slot, name, flags, mode):
        fd = os.open(self.at(name), flags, mode)
        self.close(slot)
        self.files[slot] = fd

    def close(self, slot):
        if slot in self.files:
            os.close(self.files.pop(slot))

    def link_open(self, slot, name):
        os.link('/proc/self/fd/%d' % self.fd(slot), self.at(name), src_dir_fd=0, follow_symlinks=True)

    def rename(self, old, new, flags):
        call(libc.renameat2, -100, self.at(old).encode(), -100, self.at(new).encode(), flags)

    def fallocate(self, slot, mode, offset, size):
        call(libc.fallocate, self.fd(slot), mode, ctypes.c_long(offset), ctypes.c_long(size))

    def access(self, name, mode):
        return os.access(self.at(name), mode)

    def names(self, name):
        return sorted(os.listdir(self.at(name)))


def of_name(function):
    return lambda side, name, *args: function(side.at(name), *args)


def of_open(function):
    return lambda side, slot, *args: function(side.fd(slot), *args)


CALLS = {
    'open': Side.open, 'close': Side.close, 'link_open': Side.link_open, 'rename': Side.rename, 'fallocate': Side.fallocate,
    'access': Side.access, 'names': Side.names, 'mkdir': of_name(os.mkdir), 'mknod': of_name(os.mknod), 'unlink': of_name(os.unlink),
    'rmdir': of_name(os.rmdir), 'chmod': of_name(os.chmod), 'chown': of_name(os.chown), 'lchown': of_name(os.lchown),
    'truncate': of_name(os.truncate), 'setxattr': of_name(os.setxattr), 'removexattr': of_name(os.removexattr),
    'getxattr': of_name(os.getxattr), 'stat': of_name(lambda path: look(os.stat(path))), 'fchmod': of_open(os.fchmod),
    'fchown': of_open(os.fchown), 'ftruncate': of_open(os.ftruncate), 'fstat': of_open(lambda fd: look(os.fstat(fd))),
    'symlink': lambda side, name, target: os.symlink(target, side.at(name)),
    'link': lambda side, old, new: os.link(side.at(old), side.at(new)),
    'write': of_open(lambda fd, size, byte, offset: os.pwrite(fd, bytes([byte]) * size, offset)),
    'copy': lambda side, a, b, size, at, to: os.copy_file_range(side.fd(a), side.fd(b), size, at, to),
}


def user(pipe, who, roots):
    """Does what it is told in both directories."""
    uid, gid, groups = USERS[who]
    os.setgroups(groups), os.setresgid(gid, gid, gid), os.setresuid(uid, uid, uid)
    sides = [Side(root) for root in roots]
    for umask, name, args in iter(pipe.recv, None):
        os.umask(umask)
        answers = []
        for side in sides:
            try:
                answers.append(CALLS[name](side, *args))
            except OSError as e:
                answers.append(errno.errorcode[e.errno])
        pipe.send(answers)


def state(root):
    """All that root sees; what SEEK_DATA takes for holes must be zeros, and a file with data has blocks."""
    found = {}
    for directory, directories, files in os.walk(root):
        for path in [directory] + [os.path.join(directory, n) for n in files + [n for n in directories if os.path.islink(os.path.join(directory, n))]]:
            s, item = os.lstat(path), {}
            item['stat'] = look(s)
            for name in os.listxattr(path, follow_symlinks=False):
                item[name] = os.getxattr(path, name, follow_symlinks=False).hex()
            if stat.S_ISLNK(s.st_mode):
                item['target'] = os.readlink(path)
            if stat.S_ISREG(s.st_mode):
                with open(path, 'rb', 0) as f:
                    data = f.read(SHOWN)
                    item['data'] = digest(data)
                    item['no blocks'] = bool(data.strip(b'\0')) and s.st_blocks == 0
                    item['data in holes'] = in_holes(f.fileno(), data)
            found[path[len(root):] or '/'] = item
    return found


def in_holes(fd, data):
    at = 0
    while at < len(data):
        try:
            begin = os.lseek(fd, at, os.SEEK_DATA)
        except OSError:
            begin = len(data)
        if data[at:begin].strip(b'\0'):
            return True
        at = os.lseek(fd, begin, os.SEEK_HOLE) if begin < len(data) else begin
    return False


def allowed(name, args, answers):
    """docs/internals/client.md: what is different on purpose."""
    a, b = answers
    return name == 'removexattr' and args[1] == 'security.capability' and (a, b) == ('ENODATA', None)


def tell(roots, story, known=None):
    """The first difference, or None. `known` learns which names there are."""
    number = tell.count = tell.count + 1
    tops, pipes, workers = [os.path.join(r, 'story%d' % number) for r in roots], {}, []
    for top in tops:
        os.mkdir(top)
    for who in USERS:
        pipes[who], other = multiprocessing.Pipe()
        workers.append(multiprocessing.Process(target=user, args=(other, who, tops), daemon=True))
        workers[-1].start()
    try:
        for step in story:
            if step is None:
                a, b = map(state, tops)
                if known is not None:
                    known[:] = sorted(n[1:] for n in a if n != '/')
                for name in sorted(set(a) | set(b)):
                    if a.get(name) != b.get(name):
                        return 'then %s is %s, but %s' % (name, a.get(name), b.get(name))
                continue
            who, umask, name, args = step
            pipes[who].send((umask, name, args))
            answers = pipes[who].recv()
            if answers[0] != answers[1] and not allowed(name, args, answers):
                return '%s: %s, but %s' % (name, *answers)
        return None
    finally:
        for pipe in pipes.values():
            pipe.send(None)
        for worker in workers:
            worker.join()
        for top in tops:
            shutil.rmtree(top)


tell.count = 0


def acl(chance):
    """Mostly one that is valid: entries in the order of their tags, and a mask where somebody is named."""
    entry = lambda tag, who=-1: struct.pack('<HHi', tag, chance.randrange(8), who)
    users, groups = (sorted(chance.sample(ids, chance.randrange(3))) for ids in (UIDS, GIDS))
    entries = [entry(1), *(entry(2, u) for u in users), entry(4), *(entry(8, g) for g in groups)]
    if users or groups or chance.random() < .3:
        entries.append(entry(16))
    entries.append(entry(32))
    if chance.random() < .05:
        entries.pop(chance.randrange(len(entries)))
    return struct.pack('<I', 2) + b''.join(entries)


def operation(chance, known):
    pick = chance.choice
    slot, size, byte = pick([0, 0, 1]), pick(SIZES), chance.randrange(1, 256)
    mode = pick([0, 0o600, 0o644, 0o666, 0o755, 0o777, 0o770, 0o2755, 0o4755, 0o6777, 0o2640, chance.randrange(0o10000)])
    new = pick(DIRECTORIES) + pick(NAMES)
    name = pick(known) if known and chance.random() < .8 else new
    flags = pick([os.O_RDONLY, os.O_WRONLY, os.O_RDWR]) | pick([0, os.O_CREAT, os.O_CREAT, os.O_CREAT | os.O_EXCL]) | os.O_NONBLOCK
    key = pick(['user.x', 'user.y', 'trusted.x', 'security.x', 'security.capability', ACL, ACL, ACL, DEFAULT_ACL, DEFAULT_ACL])
    value = acl(chance) if key in (ACL, DEFAULT_ACL) else struct.pack('<5I', 0x02000001, 1 << 13, 0, 0, 0) if 'cap' in key else b'v%d' % byte
    owner = pick([(pick(UIDS), -1), (-1, pick(GIDS)), (pick(UIDS), pick(GIDS))])
    return pick([
        *[('open', (slot, name, flags | pick([0, 0, os.O_TRUNC, os.O_APPEND]), mode))] * 3,
        *[('open', (slot, new, os.O_RDWR | os.O_CREAT, mode))] * 4,
        ('open', (slot, pick(DIRECTORIES) or '.', os.O_TMPFILE | os.O_RDWR | pick([0, 0, os.O_EXCL]), mode)),
        *[('setxattr', (name, key, value, pick([0, 0, 0, 1, 2])))] * 4, *[('write', (slot, size % 200000, byte, pick(SIZES)))] * 4,
        *[('chmod', (name, mode))] * 2, *[('chown', (name, *owner))] * 2, *[('rename', (name, new, pick([0, 0, 1, 2])))] * 2,
        *[('access', (name, chance.randrange(8)))] * 2, ('link_open', (slot, new)), ('close', (slot,)), ('mkdir', (new, mode)),
        ('mknod', (new, pick([stat.S_IFIFO, stat.S_IFREG, stat.S_IFSOCK]) | mode)), ('symlink', (new, pick(['a', 'd', 'd/b', 'nowhere']))),
        ('link', (name, new)), ('unlink', (name,)), ('rmdir', (name,)), ('lchown', (name, *owner)), ('fchmod', (slot, mode)),
        ('fchown', (slot, *owner)), ('removexattr', (name, key)), ('getxattr', (name, key)), ('truncate', (name, size)),
        ('ftruncate', (slot, size)), ('fallocate', (slot, pick([0, 1, 3, 16]), pick(SIZES), size + 1)), ('fstat', (slot,)),
        ('copy', (slot, pick([0, 1]), size % 200000, pick(SIZES), pick(SIZES))), ('stat', (name,)), ('names', (pick(DIRECTORIES),))])


def make(seed, steps, known):
    chance = random.Random(seed)
    yield 'root', 0, 'chmod', ('', chance.choice([0o777, 0o1777, 0o2777]))
    for name in 'd', 'e', 'd/sub':
        yield chance.choice(list(USERS)), 0, 'mkdir', (name, chance.choice([0o777, 0o1777, 0o2775]))
    for _ in range(steps):
        yield (chance.choice(list(USERS)), chance.choice([0, 0o22, 0o77, 0o27]), *operation(chance, known))
        if chance.random() < .2:
            yield None
    yield None


def shorten(roots, story):
    size, end = len(story) // 2, deadline.after(120)
    while size > 0:
        at = 0
        while at < len(story) and time.monotonic() < end:
            fewer = story[:at] + story[at + size:]
            if tell(roots, fewer):
                story = fewer
            else:
                at += size
        size //= 2
    return story


def main():
    roots, first = sys.argv[1:3], int(os.environ.get('SEED', 1))
    stories, steps = [int(n) for n in (sys.argv[3:5] + ['10', '200'][len(sys.argv) - 3:])]
    for seed in range(first, first + stories):
        known, story = [], []
        difference = tell(roots, (story.append(step) or step for step in make(seed, steps, known)), known)
        if difference:
            print('shorter:')
            for step in shorten(roots, story):
                print('   ', *(step or ['look']))
            print('seed=%d: %s' % (seed, difference))  # last: a log keeps only the end
            sys.exit(1)


if __name__ == '__main__':
    main()
