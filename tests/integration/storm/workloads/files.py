"""Workloads of whole files that come and go: with the trash, below a quota, as clones, and under snapshots."""
import contextlib, errno, os, time

import blame, excuses
from . import trash
from .base import Expected, Workload, must_fit, opened, read, write
from .model import Content, History, Snapshot, fits

QUOTA = 8 << 20


class Named(Workload):
    """Each step runs on either host. Subclasses have `choose`, which gives the step and a name for it."""
    SAMPLE, NEAR_S = 10, 5  # a snapshot is compared in all names that have changed since shortly before it, and in some others

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.model = {}    # name -> History of Content; None stands for no file
        self.renames = []  # each is name -> [content before, content after]
        self.host = self.top = None

    def begin(self, name, *contents):
        for content in contents:
            self.model.setdefault(name, History(None)).begin(content)

    @contextlib.contextmanager
    def change(self, new):
        """The body makes the change, and syncs it. If it fails, the change may still happen: then these names are only read."""
        for name, content in new.items():
            self.begin(name, content)
        yield
        for name in new:
            self.model[name].settle()

    @contextlib.contextmanager
    def writing(self, name, content, flags=os.O_CREAT | os.O_EXCL):
        """The body writes the content from its start."""
        self.begin(name, content.partial())
        with self.change({name: content}), opened(name, os.O_WRONLY | flags, self.top) as fd:
            yield fd
            os.fsync(fd)

    def put(self, name, content, *flags):
        with self.writing(name, content, *flags) as fd:
            write(fd, content.bytes())

    def unlink(self, name):
        with self.change({name: None}):
            os.unlink(name, dir_fd=self.top)
            os.fsync(self.top)

    def fresh(self):
        return f'{self.chance.getrandbits(48):x}'

    def live(self):
        return [name for name, history in self.model.items() if history.is_sure() and history.last()]

    def step(self):
        step, name = self.choose()
        self.host = self.chance.choice(self.site.clients)
        self.doing = f'{step.__name__} {name} on {self.host}'
        with opened(self.path(self.host), os.O_RDONLY) as self.top:
            step(self, name)

    # ---- the oracle ----

    def judge(self, top, name, snapshot=None, is_cold=False):
        """Whether the name is right. `top` is the workload's directory, now or in the snapshot."""
        history = self.model[name]
        data = read(name, top, is_cold)
        if any(fits(content, data) for content in history.values(snapshot)):
            history.known = history.known if snapshot else time.time()
            return True
        seen = 'missing' if data is None else f'{len(data)} bytes, {data.count(0)} of them zeros'
        self.finding(f'{self.place(top)}/{name} is wrong: {seen}; it may be', history.values(snapshot), since=snapshot.begun if snapshot else history.known)
        return False

    def judge_before_change(self, name):
        """The change would destroy the evidence. The bytes come from the servers, because the page cache may outlive their loss."""
        if not self.judge(self.top, name, is_cold=True):
            raise Expected

    def judge_renames(self, top, snapshot=None):
        """A rename that has failed, or that a snapshot overlaps, has happened to all of its names or to none."""
        for rename in self.renames:
            if all(self.model[name].values(snapshot) == contents for name, contents in rename.items()):
                seen = {name: read(name, top) for name in rename}
                if not any(all(fits(rename[name][side], data) for name, data in seen.items()) for side in (0, 1)):
                    self.finding(f'half of a rename in {self.place(top)}:', {name: data and len(data) for name, data in seen.items()}, rename,
                                 since=min(self.model[name].versions(snapshot)[-1].begun for name in rename))

    def judge_snapshot(self, top, snapshot):
        names = {name for name, history in self.model.items() if history.changed > snapshot.begun - self.NEAR_S}
        others = [name for name, history in self.model.items() if name not in names and any(history.values(snapshot))]
        for name in [*names, *self.chance.sample(others, min(len(others), self.SAMPLE))]:
            self.judge(top, name, snapshot)
        self.judge_renames(top, snapshot)

    def verify(self, client):
        with opened(self.path(client), os.O_RDONLY) as top:
            for name, history in self.model.items():
                try:
                    self.judge(top, name)
                except OSError as error:
                    self.finding(f'{name} (inode {os.stat(name, dir_fd=top).st_ino:x}) cannot be read on {client}: {error.strerror}; it may be',
                                 history.values(), since=history.known)
            self.judge_renames(top)


class Files(Named):
    """Whole files are made, replaced, renamed, removed and restored."""
    SIZES = 0, 1, 700, 5000, 5000, 70000, 70000, 300000, 1500000
    LIVE_MAX = 200

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.removed = {}  # name -> its content, and when. From before the unlink until a restore has succeeded

    def content(self, size=None):
        return Content(self.chance.getrandbits(48), self.chance.choice(self.SIZES) if size is None else size)

    def rename(self, old, new, below=('',)):
        """`below` has the ends of the paths that move: those of its files, if it is a directory."""
        after = {}
        for end in below:
            after |= {old + end: None, new + end: self.model[old + end].last()}
        self.renames.append({name: [self.model.setdefault(name, History(None)).last(), content] for name, content in after.items()})
        with self.change(after):
            os.rename(old, new, src_dir_fd=self.top, dst_dir_fd=self.top)
            os.fsync(self.top)

    def save(self, name):
        temporary = f'{self.fresh()}.tmp'
        try:
            self.put(temporary, self.content())
        except OSError:
            self.begin(temporary, None)
            with contextlib.suppress(OSError):
                os.unlink(temporary, dir_fd=self.top)
            raise
        self.rename(temporary, name)

    # ---- the steps: each gets a name that exists ----

    def create(self, _):
        self.save(self.fresh())

    def replace(self, name):
        self.judge_before_change(name)
        self.save(name)

    def rewrite(self, name):
        self.judge_before_change(name)
        self.put(name, self.content(), os.O_TRUNC)

    def shorten(self, name):
        self.judge_before_change(name)
        content = self.model[name].last()
        with self.change({name: content._replace(size=content.size // 8 * 4)}), opened(name, os.O_WRONLY, self.top) as fd:
            os.ftruncate(fd, content.size // 8 * 4)  # randbytes gives the same first bytes for a multiple of 4
            os.fsync(fd)

    def move(self, name):
        self.rename(name, self.fresh())

    def remove(self, name):
        self.judge_before_change(name)
        self.removed[name] = self.model[name].last(), time.time()
        self.unlink(name)

    def restore(self, _):
        if names := [name for name in self.removed if self.model[name].is_sure()]:
            name = self.chance.choice(names)
            content, removed = self.removed[name]
            with self.change({name: content}):
                trash.restore(self, self.host, name, removed)
            del self.removed[name]

    def unpack(self, _):
        """A new directory with small files, by metadata write-behind. They are synced after they were closed."""
        directory, below = self.fresh(), [f'/{number}' for number in range(6)]
        batch = {f'{directory}.tmp{end}': self.content(self.chance.randrange(9000)) for end in below}
        os.mkdir(f'{directory}.tmp', dir_fd=self.top)
        for name, content in batch.items():
            self.begin(name, content.partial())
        with self.change(batch):
            for name, content in batch.items():
                with opened(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, self.top) as fd:
                    write(fd, content.bytes())
            for name in batch:
                with opened(name, os.O_RDONLY, self.top) as fd:
                    os.fsync(fd)
            os.fsync(self.top)  # only a descriptor from before a crash of the mount reports what that has lost
        self.rename(f'{directory}.tmp', directory, below)

    def look(self, name):
        self.judge(self.top, self.chance.choice([name, *(other for other in self.model if '.tmp' not in other)]))

    STEPS = create, create, replace, rewrite, shorten, move, remove, restore, unpack, look, look, look, look

    def choose(self):
        live = self.live()
        step, name = (self.chance.choice(self.STEPS), self.chance.choice(live)) if live else (Files.create, None)
        return Files.remove if len(live) > self.LIVE_MAX and step in (Files.create, Files.unpack) else step, name

    def verify(self, client):
        super().verify(client)
        if client is self.site.admin:  # after a removal or a restore has failed, the file is in one of the two places
            trash.verify(self, {name: (content.size, removed) for name, (content, removed) in self.removed.items()
                                if not os.path.exists(self.path(client, name))})


class Limited(Files):
    """The same below a quota that is often full."""

    def orphan(self, _):
        """A file without a name grows until the quota stops it."""
        name = f'{self.fresh()}.tmp'
        with opened(name, os.O_WRONLY | os.O_CREAT, self.top) as fd:
            os.unlink(name, dir_fd=self.top)
            for offset in range(0, QUOTA + 1, QUOTA // 8):
                must_fit(os.pwrite(fd, b'x', offset), b'x')
            os.fsync(fd)
        self.finding(f'an orphan on {self.host} has outgrown the quota', since=self.step_begun.value)

    STEPS = [step for step in Files.STEPS if step is not Files.rewrite] + [Files.remove, orphan]

    def step(self):
        try:
            super().step()
        except OSError as error:
            if error.errno != errno.EDQUOT:
                raise
            if not self.doing.startswith(('create', 'replace', 'restore', 'unpack', 'orphan')):
                self.finding(f'EDQUOT, although the step needs no room: {self.doing}', since=self.step_begun.value)
            elif not self.doing.startswith('orphan'):  # that one must end so
                excuses.grant('quota_refused', self.doing)
            raise Expected


class Clones(Named):
    """Files are cloned, overwritten in place and removed."""
    SIZE, SECTOR, FILES_MAX = (1 << 20) + 700, 512, 6
    pause_s = 0.7

    def clone_path(self, path, content):
        with opened(path, os.O_RDONLY, self.top) as source, self.writing(self.fresh(), content) as fd:
            while os.copy_file_range(source, fd, self.SIZE):
                pass

    def create(self, _):
        self.put(self.fresh(), Content(self.chance.getrandbits(48), self.SIZE))

    def clone(self, name):
        self.clone_path(name, self.model[name].last())

    def overwrite(self, name):
        self.judge_before_change(name)
        old, sector = self.model[name].last(), self.chance.randbytes(self.SECTOR)
        at = self.chance.randrange(self.SIZE // self.SECTOR) * self.SECTOR
        with opened(name, os.O_WRONLY, self.top) as fd, self.change({name: old._replace(patches=(*old.patches, (at, sector)))}):
            must_fit(os.pwrite(fd, sector, at), sector)
            self.chance.choice([os.fsync, os.fdatasync])(fd)

    def remove(self, name):
        self.judge_before_change(name)
        if self.chance.randrange(4):  # or the trash would keep each reference
            self.begin(name, Content(0, 0))
            with opened(name, os.O_WRONLY | os.O_TRUNC, self.top):
                pass
        self.unlink(name)

    STEPS = clone, overwrite, overwrite

    def choose(self):
        live = self.live()
        step, name = (self.chance.choice(self.STEPS), self.chance.choice(live)) if live else (Clones.create, None)
        return Clones.remove if len(live) > self.FILES_MAX else step, name


class Snapshots(Clones):
    """The same under snapshots, which it takes between its writes. The oldest stay to the end."""
    OLD_COUNT, SNAPSHOTS_MAX = 3, 6

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.snapshots, self.number = [], 0

    def tool(self, host, verb, *words):
        """A fault may stop any pause. verdict.snapshots_go takes one without faults, and removes what failed commands have left."""
        done = host.cairn('snapshot', verb, f'cairn:/{self.directory}', *words)
        if done.returncode == 0:
            return
        begun = self.step_begun.value
        excuses.demand(blame.for_command(host, begun, needs_all_hosts=verb == 'create'), 'snapshot', verb, *words, done.stdout[-200:], since=begun)
        raise Expected

    def judge_whole(self, client, snapshot):
        with self.opened_in(client, snapshot) as top:
            for name in self.model:
                self.judge(top, name, snapshot, is_cold=True)

    def snapshot(self, _):
        if len(self.snapshots) == self.SNAPSHOTS_MAX:
            snapshot = self.chance.choice(self.snapshots[self.OLD_COUNT:])
            self.judge_whole(self.host, snapshot)
            self.snapshots.remove(snapshot)
            self.tool(self.chance.choice(self.site.servers), 'rm', snapshot.name, '--yes')
        else:
            self.number += 1
            begun = time.time()
            self.tool(self.site.admin, 'create', self.number)
            self.snapshots.append(Snapshot(self.directory, self.number, begun, time.time()))

    def put_back(self, _):
        snapshot = self.chance.choice(self.snapshots)
        name = self.chance.choice([name for name, history in self.model.items() if any(history.values(snapshot))])
        with self.opened_in(self.host, snapshot) as top:
            is_right = self.judge(top, name, snapshot)
        if is_right and len(contents := self.model[name].values(snapshot)) == 1:
            self.clone_path(f'.snap/{snapshot.name}/{name}', *contents)

    STEPS = *Clones.STEPS, *Clones.STEPS, put_back, snapshot

    def choose(self):
        """The second step is a snapshot, so one is older than all faults."""
        return (Snapshots.snapshot, None) if self.live() and not self.snapshots else super().choose()

    def verify(self, client):
        super().verify(client)
        for snapshot in self.snapshots:
            self.judge_whole(client, snapshot)
