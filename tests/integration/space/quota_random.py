#!/usr/bin/env python3
"""Random operations below quotas, from three mounts, while limits change and processes are killed.
quota_random.py CAIRN CLUSTER OPERATIONS SEED MOUNT MOUNT MOUNT

It fails if EDQUOT comes from a call that adds nothing, if an acknowledged size or name is missing
at the end, or if a quota is ever used beyond its limit (Q4)."""
import collections, errno, json, multiprocessing, os, random, subprocess, sys, time

cairn, cluster, operations, seed, *mounts = sys.argv[1:]
TOPS = ['fixed', 'moving', 'sometimes']  # a quota that stays, one with new limits, one that comes and goes
WORKERS = 6
done = multiprocessing.Array('l', WORKERS, lock=False)
kills = multiprocessing.Array('l', len(mounts), lock=False)  # odd: that mount is away


class Worker:
    """It alone changes its directories, so it knows what they hold."""

    def __init__(self, number):
        self.number, self.at = number, number % len(mounts)
        self.random, self.seen = random.Random(f'{seed} {number}'), collections.Counter()
        self.homes = [f'{top}/{inner}w{number}' for top in TOPS for inner in ('', 'inner/')]
        self.read_all()

    def path(self, name):
        return f'{mounts[self.at]}/{name}'

    def list_all(self, mount):
        files, dirs, inodes = {}, [], {}
        for home in self.homes:
            for directory, _, names in os.walk(f'{mount}/{home}', onerror=self.throw):
                dirs.append(os.path.relpath(directory, mount))
                for name in names:
                    s = os.stat(f'{directory}/{name}')
                    files[f'{dirs[-1]}/{name}'] = inodes.setdefault(s.st_ino, [s.st_size])
        return files, dirs

    def throw(self, error):
        raise error

    def read_all(self):
        self.kills = kills[self.at]
        self.files, self.dirs = self.list_all(mounts[self.at])  # name -> [size], one list for each inode

    def adds(self, call, *arguments):
        """None: the quota is used up."""
        try:
            return call(*arguments) or 0
        except OSError as e:
            if e.errno != errno.EDQUOT:
                raise
            self.seen['EDQUOT'] += 1

    def crosses(self, call, old, new):
        try:
            return call(self.path(old), self.path(new))
        except OSError as e:
            is_linked = call is os.link or sum(size is self.files[old] for size in self.files.values()) > 1
            if e.errno != (errno.EXDEV if is_linked else errno.EDQUOT):
                raise
            self.seen[errno.errorcode[e.errno]] += 1
            return True

    def new_name(self, top=''):
        return f'{self.random.choice([d for d in self.dirs if d.startswith(top)])}/f{self.random.randrange(12)}'

    def write(self, name):
        fd = self.adds(os.open, self.path(name), os.O_RDWR | os.O_CREAT)
        if fd is None:
            return
        try:
            size = self.files.setdefault(name, [0])
            for _ in range(self.random.randrange(4)):
                at, length = size[0] + self.random.choice([0, 0, -100, 5000]), self.random.randrange(1, 40000)
                kind, at = self.random.randrange(8), max(at, 0)
                if kind == 0 and self.adds(os.posix_fallocate, fd, at, length) is not None:
                    size[0] = max(size[0], at + length)
                elif kind == 1 and self.adds(os.ftruncate, fd, length) is not None:
                    size[0] = length
                elif kind > 1 and (written := self.adds(os.pwrite, fd, bytes(length), at)):
                    size[0] = max(size[0], at + written)
            if self.random.randrange(20) == 0:
                os.fsync(fd)
        finally:
            os.close(fd)

    def step(self):
        kind = self.random.randrange(20)
        old = self.random.choice(list(self.files) or [None])
        new = self.new_name(old.split('/')[0] if old else '')
        if kind < 8 or not old:
            self.write(self.new_name() if kind < 6 or not old else old)
        elif kind < 13:
            os.unlink(self.path(old))
            del self.files[old]
        elif kind < 15 and self.files.get(new) is not self.files[old]:
            if not self.crosses(os.rename, old, new):
                self.files[new] = self.files.pop(old)
        elif kind < 17 and new not in self.files:
            if not self.crosses(os.link, old, new):
                self.files[new] = self.files[old]
        elif kind == 17:
            self.change_directory(f'{self.random.choice(self.homes)}/d{self.random.randrange(2)}')
        elif not old.startswith('fixed'):
            new = self.new_name('fixed')
            if not self.crosses(os.rename, old, new):
                self.files[new] = self.files.pop(old)
        else:
            self.write(old)

    def change_directory(self, name):
        if name not in self.dirs:
            if self.adds(os.mkdir, self.path(name)) is not None:
                self.dirs.append(name)
            return
        for file in [f for f in self.files if f.startswith(name + '/')]:
            os.unlink(self.path(file))
            del self.files[file]
        os.rmdir(self.path(name))
        self.dirs.remove(name)

    def verify(self):
        files, dirs = self.list_all(mounts[self.at - 1])
        assert files == self.files, [(n, files.get(n), self.files.get(n)) for n in {*files, *self.files} if files.get(n) != self.files.get(n)]
        assert sorted(dirs) == sorted(self.dirs)

    def run(self):
        """Only the kill of its own mount excuses an error."""
        while done[self.number] < int(operations) / WORKERS:
            try:
                if self.kills != kills[self.at] or self.kills % 2:
                    time.sleep(0.1)
                    self.read_all()
                else:
                    self.step()
                    done[self.number] += 1
            except (OSError, AssertionError, IndexError):
                if self.kills == kills[self.at] and self.kills % 2 == 0:
                    raise
        has_ended.wait()
        if self.kills != kills[self.at]:
            self.read_all()
        os.fsync(os.open(mounts[self.at], os.O_RDONLY))
        self.verify()
        assert self.seen['EDQUOT'] and self.seen['EXDEV'], self.seen
        print(f'# worker {self.number}: {done[self.number]} operations, {dict(self.seen)}', flush=True)


def tool(*words):
    return subprocess.run([cairn, *words], check=True, stdout=subprocess.PIPE, text=True).stdout


def quotas():
    return {q['path']: q for q in json.loads(tool('quota', 'ls', '-o', 'json'))}


def set_quota(top, size, files):
    """What is there already may be more than a new limit. Nothing may come on top of it."""
    tool('quota', 'set', '--yes', f'cairn:/{top}', '--size', str(size), '--files', str(files))
    q = quotas()[f'/{top}']
    most[f'/{top}'] = max(size, q['bytes']), max(files, q['files'])
    seen['limits'] += 1


def check_limits():
    for path, q in quotas().items():
        assert path.endswith('inner') or (q['bytes'] <= most[path][0] and q['files'] <= most[path][1]), (q, most[path])


def kill_mount(at):
    kills[at] += 1
    subprocess.run(['pkill', '-15', '-f', f'^cairn-supervise {mounts[at]}$'])  # the whole host dies; `dev up` mounts without a watcher
    os.kill(int(subprocess.check_output(['pgrep', '-f', f'^cairn-mount .*{mounts[at]}$'])), 9)
    subprocess.run(['umount', '-l', mounts[at]], check=True)
    tool('mount', cluster, mounts[at])
    kills[at] += 1
    seen['mounts killed'] += 1


def kill_leader():
    tool('dev', 'kill', '--dir', cluster, 'leader')
    tool('dev', 'start', '--dir', cluster, 'all')
    seen['leaders killed'] += 1


def disturb(dice):
    top = dice.choice(['moving', 'sometimes', 'moving/inner', 'fixed/inner'])
    if top != 'moving' and dice.randrange(3) == 0:
        tool('quota', 'rm', f'cairn:/{top}')
    else:
        set_quota(top, dice.randrange(1 << 19, 3 << 20), dice.randrange(40, 120))


os.environ['CAIRN_CLUSTER'] = cluster
most, seen, dice, has_ended = {}, collections.Counter(), random.Random(seed), multiprocessing.Event()
for top in TOPS:
    for number in range(WORKERS):
        os.makedirs(f'{mounts[0]}/{top}/w{number}')
        os.makedirs(f'{mounts[0]}/{top}/inner/w{number}')
    set_quota(top, 1 << 20, 70)
workers = [multiprocessing.Process(target=lambda n=n: Worker(n).run(), daemon=True) for n in range(WORKERS)]
for w in workers:
    w.start()
kill_every = min(int(operations) // 3, 5000)
for count in range(1 << 30):
    assert all(w.is_alive() for w in workers), 'a worker has failed'
    if sum(done) >= int(operations):
        break
    check_limits()
    if sum(done) >= kill_every * (1 + seen['mounts killed'] + seen['leaders killed']):
        kill_leader() if seen['mounts killed'] > seen['leaders killed'] else kill_mount(dice.randrange(len(mounts)))
    elif count % 3 == 0:
        disturb(dice)
    time.sleep(0.1)
has_ended.set()
for w in workers:
    w.join()
assert all(w.exitcode == 0 for w in workers), 'a worker has failed'
check_limits()
print(f'# {sum(done)} operations, {dict(seen)}')
