"""Workloads of whole files that come and go: with the trash, below a quota, as clones, and under snapshots."""
import collections, contextlib, errno, glob, hashlib, os, random, shutil, time

from .base import Expected, Workload, must_fit, opened, read, write

QUOTA = 8 << 20


class Content(collections.namedtuple('Content', 'seed size is_partial', defaults=[False])):
    def bytes(self):
        return random.Random(self.seed).randbytes(self.size)

    def fits(self, data):
        return self.bytes().startswith(data) if self.is_partial else self.size == len(data) and self.bytes() == data


class Files(Workload):
    """Whole files are made, replaced, renamed, removed and restored, each step on either host."""
    SIZES = 0, 1, 700, 5000, 5000, 70000, 70000, 300000, 1500000
    LIVE_MAX = 200

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.model = {}      # name -> the contents that it may have; None stands for no file
        self.known = {}      # name -> when it was last seen right
        self.unsure = set()  # a change of these has failed, and may still happen: they are only read
        self.trash = {}      # name -> content
        self.host = self.top = None

    @contextlib.contextmanager
    def change(self, new):
        for name, content in new.items():
            self.model.setdefault(name, {None}).add(content)
            self.known.setdefault(name, self.step_begun.value)
            self.unsure.add(name)
            self.trash.pop(name, None)
        yield
        os.fsync(self.top)
        for name, content in new.items():
            self.model[name] = {content}
            self.unsure.remove(name)

    def fresh(self):
        return f'{self.chance.getrandbits(48):x}'

    def content(self, size=None):
        return Content(self.chance.getrandbits(48), self.chance.choice(self.SIZES) if size is None else size)

    def put(self, name, content, flags=os.O_CREAT | os.O_EXCL, sync=os.fsync):
        with opened(name, os.O_WRONLY | flags, self.top) as fd:
            write(fd, content.bytes())
            sync(fd)

    def rename(self, old, new):
        os.rename(old, new, src_dir_fd=self.top, dst_dir_fd=self.top)

    def judge(self, client, name, top=None):
        data = read(name if top else self.path(client, name), top)
        if not (None in self.model[name] if data is None else any(content and content.fits(data) for content in self.model[name])):
            seen = 'missing' if data is None else f'{len(data)} bytes, {data.count(0)} of them zeros'
            self.finding(f'{name} on {client} is wrong: {seen}; it may be', self.model[name], since=self.known[name])
        self.known[name] = time.time()

    # ---- the steps: each gets a name that exists ----

    def replace(self, name):
        temporary, content = f'{self.fresh()}.tmp', self.content()
        try:
            self.put(temporary, content)
        except OSError:
            with contextlib.suppress(OSError):
                os.unlink(temporary, dir_fd=self.top)
            raise
        with self.change({name: content}):
            self.rename(temporary, name)

    def create(self, _):
        self.replace(self.fresh())

    def rewrite(self, name):
        content = self.content()
        self.model[name].add(content._replace(is_partial=True))
        with self.change({name: content}):
            self.put(name, content, os.O_TRUNC)

    def shorten(self, name):
        [content] = self.model[name]
        with self.change({name: content._replace(size=content.size // 8 * 4)}), opened(name, os.O_WRONLY, self.top) as fd:
            os.ftruncate(fd, content.size // 8 * 4)  # randbytes gives the same first bytes for a multiple of 4
            os.fsync(fd)

    def move(self, name):
        [content], new = self.model[name], self.fresh()
        with self.change({name: None, new: content}):
            self.rename(name, new)

    def remove(self, name):
        [content] = self.model[name]
        with self.change({name: None}):
            os.unlink(name, dir_fd=self.top)
        self.trash[name] = content

    def restore(self, _):
        if not self.trash:
            return
        name = self.chance.choice(list(self.trash))
        with self.change({name: self.trash[name]}):
            self.undo(self.host, name)

    def unpack(self, _):
        """A new directory with small files, by metadata write-behind. They are synced after they were closed."""
        directory = self.fresh()
        batch = {str(number): self.content(self.chance.randrange(9000)) for number in range(6)}
        os.mkdir(f'{directory}.tmp', dir_fd=self.top)
        for name, content in batch.items():
            self.put(f'{directory}.tmp/{name}', content, sync=lambda fd: None)
        for name in batch:
            with opened(f'{directory}.tmp/{name}', os.O_RDONLY, self.top) as fd:
                os.fsync(fd)
        with self.change({f'{directory}/{name}': content for name, content in batch.items()}):
            self.rename(f'{directory}.tmp', directory)

    def look(self, _):
        self.judge(self.host, self.chance.choice(list(self.model)), self.top)

    STEPS = create, create, replace, rewrite, shorten, move, remove, restore, unpack, look, look, look, look

    def step(self):
        live = [name for name, contents in self.model.items() if name not in self.unsure and None not in contents]
        step, name = (self.chance.choice(self.STEPS), self.chance.choice(live)) if live else (Files.create, None)
        if len(live) > self.LIVE_MAX and step in (Files.create, Files.unpack):
            step = Files.remove
        self.host = self.chance.choice(self.site.clients)
        self.doing = f'{step.__name__} {name} on {self.host}'
        with opened(self.path(self.host), os.O_RDONLY) as self.top:
            step(self, name)

    def verify(self, client):
        for name in self.model:
            try:
                self.judge(client, name)
            except OSError as error:
                if name not in self.unsure:  # a power cut may take what was not synced
                    self.finding(f'{name} (inode {os.stat(self.path(client, name)).st_ino:x}) cannot be read on {client}: {error.strerror}',
                                 since=self.known[name])

    def tidy(self):
        for path in glob.glob(self.path(self.site.admin, '*.tmp')) + [self.path(self.site.admin, name) for name in self.unsure]:
            if os.path.exists(path):
                shutil.rmtree(path) if os.path.isdir(path) else os.unlink(path)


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
            raise Expected if error.errno == errno.EDQUOT else error


class Clones(Workload):
    """Files are cloned, overwritten in place and removed, each step on either host."""
    SIZE, SECTOR, FILES_MAX = (1 << 20) + 700, 512, 6
    pause_s = 0.7

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.model = {}  # name -> the digests that it may have, and since when. After a failed write it has two, and is not written again
        self.host = self.top = None

    @staticmethod
    def digest(data):
        return None if data is None else hashlib.sha1(data).hexdigest()

    def judge(self, path, digests, since):
        data = read(path, self.top)
        if self.digest(data) not in digests:
            self.finding(f'{path} on {self.host} is', 'missing' if data is None else f'wrong: {len(data)} bytes, {data.count(0)} zeros', since=since)
            raise Expected
        return data

    @contextlib.contextmanager
    def new_file(self, digests):
        name = f'{self.chance.getrandbits(48):x}'
        with opened(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, self.top) as fd:
            yield fd
            os.fsync(fd)
        os.fsync(self.top)
        self.model[name] = digests, self.step_begun.value

    def clone_path(self, path, digests):
        with opened(path, os.O_RDONLY, self.top) as source, self.new_file(digests) as fd:
            while os.copy_file_range(source, fd, self.SIZE):
                pass

    def create(self, _):
        data = self.chance.randbytes(self.SIZE)
        with self.new_file({self.digest(data)}) as fd:
            write(fd, data)

    def clone(self, name):
        self.clone_path(name, self.model[name][0])

    def overwrite(self, name):
        digests, since = self.model[name]
        old, sector = self.judge(name, digests, since), self.chance.randbytes(self.SECTOR)
        at = self.chance.randrange(self.SIZE // self.SECTOR) * self.SECTOR
        new = {self.digest(old[:at] + sector + old[at + self.SECTOR:])}
        with opened(name, os.O_WRONLY, self.top) as fd:
            self.model[name] = digests | new, since
            must_fit(os.pwrite(fd, sector, at), sector)
            self.chance.choice([os.fsync, os.fdatasync])(fd)
        self.model[name] = new, self.step_begun.value

    def remove(self, name):
        self.judge(name, *self.model[name])
        del self.model[name]
        if self.chance.randrange(4):  # or the trash would keep each reference
            with opened(name, os.O_WRONLY | os.O_TRUNC, self.top):
                pass
        os.unlink(name, dir_fd=self.top)

    STEPS = clone, overwrite, overwrite

    def step(self):
        sure = [name for name, (digests, _) in self.model.items() if len(digests) == 1]
        step, name = (self.chance.choice(self.STEPS), self.chance.choice(sure)) if sure else (Clones.create, None)
        if len(sure) > self.FILES_MAX:
            step = Clones.remove
        self.host = self.chance.choice(self.site.clients)
        self.doing = f'{step.__name__} {name} on {self.host}'
        with opened(self.path(self.host), os.O_RDONLY) as self.top:
            step(self, name)

    def everything(self):
        return self.model

    def verify(self, client):
        self.host = client
        with opened(self.path(client), os.O_RDONLY) as self.top:
            for path, known in self.everything().items():
                with contextlib.suppress(Expected):
                    self.judge(path, *known)

    def tidy(self):
        for name in set(os.listdir(self.path(self.site.admin))) - self.model.keys():
            os.unlink(self.path(self.site.admin, name))


class Snapshots(Clones):
    """The same under snapshots. The oldest stay to the end. Only synced files are compared: a snapshot is as durable as a close."""
    OLD_COUNT, SNAPSHOTS_MAX = 3, 6

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.snapshots, self.number = {}, 0  # number -> the model of that moment

    def tool(self, verb, *words):
        """A fault may stop any pause. verdict.snapshots_go takes one without faults, and removes what failed commands have left."""
        if self.site.admin.cairn('snapshot', verb, f'cairn:/{self.directory}', *words).returncode != 0:
            raise Expected

    def snapshot(self, _):
        if len(self.snapshots) == self.SNAPSHOTS_MAX:
            number = self.chance.choice(list(self.snapshots)[self.OLD_COUNT:])
            del self.snapshots[number]
            self.tool('rm', number, '--yes')
        else:
            self.number += 1
            self.tool('create', self.number)
            self.snapshots[self.number] = dict(self.model)

    def everything(self):
        return self.model | {f'.snap/{number}/{name}': known for number, model in self.snapshots.items() for name, known in model.items()}

    def put_back(self, _):
        path, (digests, since) = self.chance.choice(list(self.everything().items()))
        self.judge(path, digests, since)
        if len(digests) == 1:
            self.clone_path(path, digests)

    STEPS = *Clones.STEPS, *Clones.STEPS, put_back, snapshot

    def step(self):
        """The second step is a snapshot, so one is older than all faults."""
        if self.model and not self.snapshots:
            self.snapshot(None)
        else:
            super().step()
