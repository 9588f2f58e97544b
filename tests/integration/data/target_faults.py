"""What can happen to whole disks, to the metadata, and at changes of who holds what x how many are hit; run by t0025.

usage: target_faults.py BUILD WORK    environment: FAULT HITS (see t0025)

Expects to have a network namespace to itself. Each lane is a cluster of its own, and its cells follow each other; the lanes
run beside each other, because a cell mostly waits for leases. What was seen is compared with what is expected as a text.
new = the files as last written; old = as before; EIO = no contents at all; WRONG = anything else, which is never right."""
import errno, json, mmap, multiprocessing, os, random, re, shutil, struct, subprocess, sys, threading, time, traceback, zlib
import chunk_files, cluster
from cluster import wait_for

build, work = sys.argv[1:3]
seed = int(os.environ.get('SEED') or random.randrange(1, 1 << 30))
chance = random.Random(seed)
FILES, SIZE_MAX = 6, 200_000
BALLAST, BALLAST_SIZE = 16, 3_000_000
started = time.monotonic()
# What a reader is told when there are no contents to be had within its 4 s, and of a name that is not there.
NOTHING = {os.strerror(errno.EIO): 'EIO', os.strerror(errno.ETIMEDOUT): 'EIO', os.strerror(errno.ENOENT): 'unknown'}


class Nodes(cluster.Cluster):
    """A cluster with a mount to write through, and one to read past the page cache, which gives up after 4 s."""

    def __init__(self, number, name, metas, chunks, copies):
        directory = f'{work}/{name}'
        os.makedirs(directory)
        super().__init__(build, directory, f'127.{30 + number}', metas, chunks, copies,
                         ['--shards', '16', '--down-out', '4s'], ['--stray-grace', '1s', '--inventory-every', '5s'])
        self.registered = {}
        self.start(*self.metas, *self.chunks)
        # A mount soon gives up without a leader. The cells would then write into the bare directory.
        if not (self.in_sync() and self.mount('f1') and self.mount('f2', 'timeout=4s')):
            sys.exit(f'# the cluster of lane {name} has not started, or is not mounted')

    def write(self, name, data, at=0):
        """In place where the file is there, so that its chunks stay and get new versions."""
        path = f'{self.work}/f1/{name}'
        fd = os.open(path, os.O_WRONLY | os.O_CREAT)
        try:
            os.pwrite(fd, data, at)
            os.fsync(fd)
        finally:
            os.close(fd)

    def read(self, name):
        """The contents, or the error's name."""
        with mmap.mmap(-1, 1 << 20) as page:
            fd = -1
            try:
                fd = os.open(f'{self.work}/f2/{name}', os.O_RDONLY | os.O_DIRECT)
                return page[:os.readv(fd, [page])]
            except OSError as e:
                return os.strerror(e.errno)
            finally:
                if fd >= 0:
                    os.close(fd)

    def data(self, node):
        return f'{self.work}/{node}/data'

    def start(self, *nodes):
        for node in nodes:
            self.registered[node] = self.said(node).count('register.done') + 1
        super().start(*nodes)

    def is_back(self, node):
        return self.process[node].poll() is not None or self.said(node).count('register.done') >= self.registered[node]

    def in_sync(self, seconds=60):
        """All that run are known to the leader, and all copies are there."""
        return wait_for(seconds, lambda: all(self.is_back(node) for node in self.chunks)) and wait_for(seconds, self.all_copies)


class Cell:
    """Some files, in several shards, each with the contents that it had and has."""

    def __init__(self, fault, hits, more='', files=FILES):
        self.fault, self.hits = fault, hits
        self.names = [f'{list(FAULTS).index(fault)}.{hits}.{more}{i}' for i in range(files)]
        self.was, self.now = {}, {}

    def write(self, nodes):
        self.was, self.now = self.now, {}
        for name in self.names:
            self.now[name] = chance.randbytes(chance.choice((SIZE_MAX, 70_001, SIZE_MAX // 2)) if not self.was else len(self.was[name]))
            nodes.write(name, self.now[name])

    def read_one(self, nodes, name, found):
        data = nodes.read(name)
        found.add('new' if data == self.now[name] else 'old' if data == self.was.get(name) else
                  f'WRONG ({len(data)} bytes, {data.count(0)} zeros)' if isinstance(data, bytes) else
                  NOTHING.get(data, data))

    def read(self, nodes, is_there=True):
        """Of all files at once: a word when they agree. Where there are contents an error may pass, something wrong may not."""
        found, end = {'EIO'}, time.monotonic() + 30
        while 'EIO' in found and time.monotonic() < end:
            found.discard('EIO')
            readers = [threading.Thread(target=self.read_one, args=(nodes, name, found)) for name in self.names]
            for reader in readers:
                reader.start()
            for reader in readers:
                reader.join()
            if not is_there:
                break
        return ' and '.join(sorted(found))


# ---- identity ----

def refused(nodes, cell, change, undo, reason):
    """A server whose disk is not what it was: not served, nothing of it touched; put right, it is as before."""
    hit = nodes.chunks[:cell.hits]
    cell.write(nodes)
    nodes.stop(*hit)
    before = {node: sorted(os.listdir(nodes.data(node))) for node in hit}
    for node in hit:
        change(nodes.data(node))
    nodes.start(*hit)
    told = wait_for(20, lambda: all(reason in nodes.said(node) or reason in open(f'{nodes.work}/{node}.err').read() for node in hit))
    seen = cell.read(nodes, cell.hits < 3) + (', refused' if told else ', not refused')
    nodes.kill(*hit)
    for node in hit:
        undo(nodes.data(node))
        if sorted(os.listdir(nodes.data(node))) != before[node]:
            seen += ', CHANGED'
    nodes.start(*hit)
    seen += '' if nodes.in_sync() else ', NOT HEALED'
    return f'{seen}, then {cell.read(nodes)}'


def no_label(nodes, cell):
    return refused(nodes, cell, lambda data: os.rename(f'{data}/label', f'{data}.label'),
                   lambda data: os.rename(f'{data}.label', f'{data}/label'), 'has no label')


def exchange_cluster(data):
    """The label says another cluster, or its own again."""
    with open(f'{data}/label', 'r+b') as f:
        for at in (0, 4096):
            f.seek(at)
            slot = bytearray(f.read(512))
            for i in range(24, 40):
                slot[i] ^= 0xff
            struct.pack_into('<I', slot, 508, zlib.crc32(slot[:508]))
            f.seek(at)
            f.write(slot)


def other_cluster(nodes, cell):
    return refused(nodes, cell, exchange_cluster, exchange_cluster, 'belongs to cluster')


# ---- contents of whole disks ----

def empty_disk(nodes, cell):
    """A new disk under the old name is a new target. One that is missing is given up after a while; of several somebody must say
    that they will not return (D26)."""
    hit = nodes.chunks[:cell.hits]
    cell.write(nodes)
    inodes = [os.stat(f'{nodes.work}/f1/{name}').st_ino for name in cell.names]
    nodes.kill(*hit)
    for node in hit:
        shutil.rmtree(nodes.data(node))
    nodes.start(*hit)
    seen = cell.read(nodes, cell.hits < 3)
    healed = cell.hits > 1 or wait_for(40, lambda: all(len(chunk_files.find(nodes.work, inode)) == nodes.copies for inode in inodes))
    for node in hit:
        healed = wait_for(20, lambda: nodes.tool('server', 'forget', node, '--data-loss', '--yes').returncode == 0) and healed
    healed = nodes.in_sync(30) and healed
    return f'{seen}, {"healed" if healed else "not healed"}, then {cell.read(nodes, cell.hits < 3)}'


def older_disk(nodes, cell):
    """The disk as a backup has it; the server is back within its lease. When all went back, an operator must accept that."""
    hit = nodes.chunks[:cell.hits]
    cell.write(nodes)
    nodes.stop(*hit)
    for node in hit:
        shutil.copytree(nodes.data(node), f'{nodes.work}/backup/{node}')
    then = nodes.status()['meta']['applied_index']
    nodes.start(*hit)
    nodes.in_sync()
    cell.write(nodes)
    wait_for(90, lambda: all(t['flushed_index'] > then for t in json.loads(nodes.tool('target', 'ls', '-o', 'json').stdout) if t['id'] in hit))
    nodes.kill(*hit)
    for node in hit:
        shutil.rmtree(nodes.data(node))
        shutil.move(f'{nodes.work}/backup/{node}', nodes.data(node))
    nodes.start(*hit)
    seen = cell.read(nodes, cell.hits < 3)
    if cell.hits == 3:
        wait_for(30, lambda: nodes.tool('health').stdout.count('WENT_BACK') == 3)
        nodes.tool('target', 'accept', *hit, '--data-loss', '--yes')
    healed = nodes.in_sync(30)
    others = nodes.chunks[cell.hits:]
    nodes.stop(*others)
    seen = f'{seen}, {"healed" if healed else "not healed"}, then {cell.read(nodes)}'
    nodes.start(*others)
    nodes.in_sync()
    return seen


def copied_disk(nodes, cell):
    """The disk's copy in another server, both run: one target, two processes."""
    hit = nodes.chunks[:cell.hits]
    cell.write(nodes)
    nodes.stop(*hit)
    twins = [f'c{len(nodes.chunks) + 1 + i}' for i in range(cell.hits)]
    for node, twin in zip(hit, twins):
        shutil.copytree(nodes.data(node), nodes.data(twin))
    nodes.start(*hit)
    nodes.in_sync()
    cell.write(nodes)
    nodes.start(*twins)
    seen = set()
    for _ in range(4):
        time.sleep(1)
        seen.add(cell.read(nodes))
    cell.write(nodes)
    seen.add(cell.read(nodes))
    nodes.kill(*twins)
    for twin in twins:
        shutil.rmtree(nodes.data(twin))
    nodes.kill(*hit)
    nodes.start(*hit)
    healed = nodes.in_sync(30)
    return f'{" and ".join(sorted(seen))}, {"healed" if healed else "not healed"}, then {cell.read(nodes)}'


def stale_only(nodes, cell):
    """The good copies are away, the others up: no contents, and it is said who is missing (D19)."""
    hit, good = nodes.chunks[:cell.hits], nodes.chunks[cell.hits:]
    cell.write(nodes)
    nodes.stop(*hit)
    cell.write(nodes)
    nodes.kill(*good)
    nodes.start(*hit)
    time.sleep(5)
    seen = cell.read(nodes, False)
    text = nodes.tool('status').stdout
    told = 'UNAVAILABLE' in text and all(f'{node} (' in text for node in good)
    nodes.start(*good)
    healed = nodes.in_sync(30)
    return f'{seen}, {"told" if told else "not told"}, {"healed" if healed else "not healed"}, then {cell.read(nodes)}'


def long_away(nodes, cell):
    """Back after many changes, and after files were removed: what it then serves alone is right, and nothing is left."""
    hit, others = nodes.chunks[:cell.hits], nodes.chunks[cell.hits:]
    cell.write(nodes)
    removed = [f'{name}.removed' for name in cell.names]
    for name in removed:
        nodes.write(name, chance.randbytes(50_000))
    inodes = [os.stat(f'{nodes.work}/f1/{name}').st_ino for name in removed]
    nodes.kill(*hit)
    for _ in range(12):
        cell.write(nodes)
    for name in removed:
        os.unlink(f'{nodes.work}/f1/{name}')
    nodes.purge_trash()
    nodes.start(*hit)
    healed = nodes.in_sync(30)
    nodes.stop(*others)
    seen = cell.read(nodes)
    nodes.start(*others)
    healed = healed and nodes.in_sync(30)
    clean = wait_for(15, lambda: not any(chunk_files.find(nodes.work, inode) for inode in inodes))
    return f'{"healed" if healed else "not healed"}, then {seen}, {"nothing left" if clean else "REMOVED FILES LEFT"}'


# ---- metadata ----

def older_state_leads(nodes, newer):
    """Whether metaservers that were put back lead. One that knows more then ends and says so, and is filled anew here; mounts that
    know more mount anew by themselves."""
    mounts = {mount: nodes.said(mount).count('mount.ready') for mount in ('f1', 'f2')}
    terms = {node: nodes.said(node).count('leader.ready') for node in newer}
    nodes.start(*nodes.metas)
    wait_for(60, lambda: all(nodes.process[node].poll() is not None for node in newer) or
             any(nodes.said(node).count('leader.ready') > count for node, count in terms.items()))
    ended = any(nodes.process[node].poll() is not None for node in newer)
    for node in newer if ended else ():
        if 'meta.other_history' not in nodes.said(node):
            return None
        shutil.rmtree(nodes.data(node))
        nodes.start(node)
    if newer and not ended:
        return False
    return wait_for(30, lambda: all(nodes.said(mount).count('mount.ready') > count for mount, count in mounts.items())) or None


def older_metadata(nodes, cell):
    """The directories of metaservers as a backup has them (D4): names are those of then, newer chunks stay, numbers that are given out again harm nobody."""
    hit = nodes.metas[:cell.hits]
    cell.write(nodes)
    nodes.stop(*nodes.metas)
    for node in hit:
        shutil.copytree(nodes.data(node), f'{nodes.work}/backup/{node}')
    nodes.start(*nodes.metas)
    cell.write(nodes)
    later = Cell(cell.fault, cell.hits, 'later')
    later.write(nodes)
    inodes = [os.stat(f'{nodes.work}/f1/{name}').st_ino for name in later.names]
    later.read(nodes)  # both mounts know of it
    nodes.stop('c1')  # so that chunkservers have a newer table, too
    nodes.start('c1')
    nodes.in_sync()
    nodes.stop(*nodes.metas)
    for node in hit:
        shutil.rmtree(nodes.data(node))
        shutil.move(f'{nodes.work}/backup/{node}', nodes.data(node))
    is_older = older_state_leads(nodes, nodes.metas[cell.hits:])
    seen = cell.read(nodes)
    names = later.read(nodes)
    # Two of three with an older state may outvote the third, or follow it.
    if is_older is None:
        names += ', NOT NOTICED'
    elif cell.hits == 2:
        print('# 2 of 3 metaservers put back:', 'they lead' if is_older else 'they follow', flush=True)
        names = 'as it comes' if names == ('unknown' if is_older else 'new') else f'{names}, older: {is_older}'
    seen += f', later ones {names}'
    time.sleep(8)
    kept = all(len(chunk_files.find(nodes.work, inode)) == nodes.copies for inode in inodes)
    seen += f', {"kept" if kept else "DELETED"}'
    fresh = Cell(cell.fault, cell.hits, 'fresh')
    if cell.fault == HOLES:
        for name in fresh.names:
            fresh.now[name] = bytes(50_000) + chance.randbytes(1000)
            nodes.write(name, fresh.now[name][50_000:], 50_000)
    else:
        fresh.write(nodes)
    return f'{seen}, {"healed" if nodes.in_sync(30) else "not healed"}, then {fresh.read(nodes)}'


# ---- servers that go while others do ----

def running_job(nodes):
    jobs = json.loads(nodes.tool('job', 'ls', '-o', 'json').stdout)
    return next((job['job'] for job in jobs if job['state'] == 'running'), None)


def drained(nodes, cell, dies_itself):
    """A drain does not end before all that it moved, and all that died meanwhile, is there again (D18). What has left before
    the leader knows of a death has left permanently; so there is enough to move that it knows first."""
    cell.write(nodes)
    for i in range(BALLAST):
        nodes.write(f'ballast.{i}', chance.randbytes(BALLAST_SIZE))
    holders = [server for name in cell.names for server, _ in chunk_files.find(nodes.work, os.stat(f'{nodes.work}/f1/{name}').st_ino)]
    leaving = max(nodes.chunks, key=holders.count)
    victims = [leaving] if dies_itself else [node for node in nodes.chunks if node != leaving][:cell.hits]
    said = len(nodes.said('m1'))
    if nodes.tool('server', 'drain', leaving, '--bwlimit', '1M').returncode != 0:
        return 'no drain'
    begun = wait_for_line(nodes, 'm1', 'slots.replace', said)
    said = len(nodes.said('m1'))
    nodes.kill(*victims)
    known = wait_for_line(nodes, 'm1', 'target.offline', said)
    job = running_job(nodes)
    if not begun or not known or not job:
        return 'too late'
    nodes.tool('job', 'set', job, '--bwlimit', '0')
    ended = wait_for(60, lambda: not running_job(nodes))
    whole = nodes.all_copies()
    if not dies_itself:
        nodes.kill(leaving)
    seen = f'{"ended" if ended else "not ended"}, {"whole" if whole else "NOT WHOLE"}, {cell.read(nodes)}'
    nodes.tool('server', 'remove', leaving)
    shutil.rmtree(nodes.data(leaving))
    nodes.start(leaving, *[node for node in victims if node != leaving])
    nodes.in_sync()
    for i in range(BALLAST):
        os.unlink(f'{nodes.work}/f1/ballast.{i}')
    return seen


def another_dies(nodes, cell):
    return drained(nodes, cell, False)


def draining_dies(nodes, cell):
    return drained(nodes, cell, True)


def removed_meanwhile(nodes, cell):
    """Files are removed while their copies are made anew on new disks (D14): none comes back. A new disk gets only about half
    of the shards, so there are enough files that some are in these."""
    hit = nodes.chunks[:cell.hits]
    cell.write(nodes)
    removed = Cell(cell.fault, cell.hits, 'removed', 4 * FILES)
    removed.write(nodes)
    inodes = [os.stat(f'{nodes.work}/f1/{name}').st_ino for name in removed.names]
    nodes.tool('config', 'set', 'background_bandwidth', '300K')
    nodes.kill(*hit)
    for node in hit:
        shutil.rmtree(nodes.data(node))
    nodes.start(*hit)
    begun = wait_for(30, lambda: any(server in hit for inode in inodes for server, _ in chunk_files.find(nodes.work, inode)), 0.02)
    for name in removed.names:
        os.unlink(f'{nodes.work}/f1/{name}')
    nodes.purge_trash()
    nodes.tool('config', 'set', 'background_bandwidth', '--default')
    healed = nodes.in_sync(60)
    clean = wait_for(20, lambda: not any(chunk_files.find(nodes.work, inode) for inode in inodes))
    return f'{"" if begun else "too late, "}{"healed" if healed else "not healed"}, then {cell.read(nodes)}, {"nothing left" if clean else "REMOVED FILES LEFT"}'


# ---- changes of who holds what, interrupted (D3) ----

class Writer:
    """Writes some files again and again, until it is told to stop; a process of its own (see run_lane)."""

    def __init__(self, nodes, cell):
        self.cell, self.stop = cell, f'{nodes.work}/stop'
        self.process = multiprocessing.get_context('fork').Process(target=self.run, args=(nodes,), daemon=True)
        self.process.start()

    def run(self, nodes):
        rounds = 0
        while not os.path.exists(self.stop):
            rounds += 1
            for name in self.cell.names:
                nodes.write(name, contents_of_round(self.cell, name, rounds))
        with open(f'{self.stop}.rounds', 'w') as f:
            f.write(str(rounds))

    def end(self):
        """The number of rounds, 0 after an error."""
        open(self.stop, 'w').close()
        self.process.join(60)
        os.remove(self.stop)
        if self.process.is_alive() or self.process.exitcode != 0:
            self.process.kill()
            return 0
        with open(f'{self.stop}.rounds') as f:
            return int(f.read())


def contents_of_round(cell, name, number):
    return random.Random(f'{name} {number}').randbytes(len(cell.now[name]))


def chain_of(nodes, name):
    """The servers of a file's only chunk, head first."""
    return json.loads(nodes.tool('replicas', 'get', f'cairn:/{name}', '-o', 'json').stdout)[0]['servers']


def wait_for_line(nodes, node, pattern, since):
    """Until the log has a line that was not there: looked at often, for what happens next is to be interrupted."""
    return wait_for(20, lambda: re.search(pattern, nodes.said(node)[since:]), 0.002)


def interrupted(nodes, cell, step):
    """While a server goes (`dead`), registers (`back`) or has just its copies again (`synced`), another one is killed."""
    cell.write(nodes)
    chain = chain_of(nodes, cell.names[0])
    leader = f'm{nodes.status()["meta"]["leader"]}'
    victim = {'head': chain[0], 'middle': chain[1], 'tail': chain[2], 'leader': leader}[cell.hits]
    other = chain[1] if victim != chain[1] else chain[2]
    writer = Writer(nodes, cell)
    time.sleep(0.3)
    if step != 'dead':
        nodes.stop(other)
        time.sleep(0.5)
    speaker = leader if step == 'dead' else other
    since = len(nodes.said(speaker))
    if step == 'dead':
        nodes.kill(other)
        met = wait_for_line(nodes, speaker, 'target.offline', since)
    else:
        nodes.start(other)
        met = wait_for_line(nodes, speaker, 'register.done' if step == 'back' else r'table.update .* syncing=0 .*\n', since)
    nodes.kill(victim)
    time.sleep(0.5)
    nodes.start(victim, *([other] if step == 'dead' else []))
    healed = nodes.in_sync(40)
    rounds = writer.end()
    cell.now = {name: contents_of_round(cell, name, rounds) for name in cell.names}
    return f'{"" if met else "missed, "}{"written" if rounds else "NOT WRITTEN"}, {"healed" if healed else "not healed"}, {cell.read(nodes)}'


def while_dead(nodes, cell):
    return interrupted(nodes, cell, 'dead')


def while_back(nodes, cell):
    return interrupted(nodes, cell, 'back')


def while_synced(nodes, cell):
    return interrupted(nodes, cell, 'synced')


PLACES = ('head', 'middle', 'tail', 'leader')

# A number of a file that is given out again must not find the chunks of the later file that had it before.
HOLES = 'holes after an older backup'
# fault: (lane, how, {how many or who is hit: what is expected})
FAULTS = {
    'the label is missing': ('identity', no_label, {1: 'new, refused, then new', 2: 'new, refused, then new', 3: 'EIO, refused, then new'}),
    'a disk of another cluster': ('identity', other_cluster, {1: 'new, refused, then new', 2: 'new, refused, then new', 3: 'EIO, refused, then new'}),
    'an empty disk instead': ('empty', empty_disk, {1: 'new, healed, then new', 2: 'new, healed, then new', 3: 'EIO, healed, then EIO'}),
    'the same disk in a second server': ('twice', copied_disk, {1: 'new, healed, then new', 2: 'new, healed, then new', 3: 'new, healed, then new'}),
    'an older backup of the disk': ('older', older_disk, {1: 'new, healed, then new', 2: 'new, healed, then new', 3: 'EIO, healed, then old'}),
    'away for 12 versions': ('away', long_away, {1: 'healed, then new, nothing left', 2: 'healed, then new, nothing left'}),
    'only stale copies are up': ('away', stale_only, {1: 'EIO, told, healed, then new', 2: 'EIO, told, healed, then new'}),
    'an older backup of the metadata': ('backup', older_metadata, {
        1: 'new, later ones new, kept, healed, then new', 2: 'new, later ones as it comes, kept, healed, then new',
        3: 'new, later ones unknown, kept, healed, then new'}),
    HOLES: ('backup', older_metadata, {3: 'new, later ones unknown, kept, healed, then new'}),
    'another server dies in a drain': ('drain', another_dies, {1: 'ended, whole, new'}),
    'the draining server dies': ('drain', draining_dies, {1: 'ended, whole, new'}),
    'files removed while copied': ('drain', removed_meanwhile, {1: 'healed, then new, nothing left', 2: 'healed, then new, nothing left'}),
    'killed when one is declared dead': ('dead', while_dead, dict.fromkeys(PLACES, 'written, healed, new')),
    'killed when one comes back': ('back', while_back, dict.fromkeys(PLACES, 'written, healed, new')),
    'killed when one is in sync again': ('back', while_synced, dict.fromkeys(PLACES, 'written, healed, new')),
}
# name: metaservers, chunkservers, copies
LANES = {
    'identity': (1, 3, 3), 'empty': (1, 3, 3), 'twice': (1, 3, 3), 'older': (1, 3, 3), 'away': (1, 4, 4), 'backup': (3, 3, 3),
    'drain': (1, 5, 3), 'dead': (3, 3, 3), 'back': (3, 3, 3),
}


# ---- running ----

END = 'on the disks in the end'


def look_at_disks(nodes):
    inodes = {os.stat(f'{nodes.work}/f1/{name}').st_ino for name in os.listdir(f'{nodes.work}/f1')}
    nodes.in_sync()
    nodes.purge_trash()
    wait_for(30, lambda: nodes.status().get('deletes_pending') == 0)
    wait_for(60, nodes.was_still)
    nodes.stop(*nodes.chunks)
    _, wrong = chunk_files.compare(nodes.work, inodes, nodes.copies)
    return f'{len(wrong)} wrong, as {wrong[0]}' if wrong else 'whole and equal'


def run_lane(number, name, cells, results, turn):
    """A process of its own: a child of whoever has files open on a mount that hangs would hang with it, when it closes them."""
    with turn:
        nodes = Nodes(number, name, *LANES[name])
        for fault, hits in cells:
            begun = time.monotonic()
            try:
                seen = look_at_disks(nodes) if fault == END else FAULTS[fault][1](nodes, Cell(fault, hits))
            except (OSError, KeyError, ValueError, subprocess.SubprocessError) as e:
                traceback.print_exc()
                seen = f'{type(e).__name__}: {e}'
            results.put(((fault, hits), seen, time.monotonic() - begun))
        nodes.stop(*[node for node, process in nodes.process.items() if process.poll() is None and node[0] != 'f'])


def chosen_cells():
    """{(fault, hits): (lane, expected)}"""
    word, hits = os.environ.get('FAULT', ''), os.environ.get('HITS', '').split()
    cells = {(fault, n): (lane, expected) for fault, (lane, _, outcomes) in FAULTS.items() for n, expected in outcomes.items()
             if (not word or word in fault) and (not hits or str(n) in hits)}
    for lane in dict.fromkeys(lane for lane, _ in cells.values()):
        if lane not in ('backup', 'empty'):  # there something is lost, or left over from another state
            cells[END, lane] = (lane, 'whole and equal')
    return cells


def main():
    print(f'# seed={seed}', flush=True)
    subprocess.run(['ip', 'link', 'set', 'lo', 'up'], check=True)
    cells = chosen_cells()
    processes = multiprocessing.get_context('fork')
    results, turn, lanes = processes.SimpleQueue(), processes.Semaphore(int(os.environ.get('LANES') or 4)), []
    for number, name in enumerate(LANES):
        own = [cell for cell, (lane, _) in cells.items() if lane == name]
        if own:
            lanes.append(processes.Process(target=run_lane, args=(number, name, own, results, turn)))
            lanes[-1].start()
    for lane in lanes:
        lane.join()
    seen = {}
    while not results.empty():
        cell, outcome, took_s = results.get()
        seen[cell] = outcome, took_s
    wrong = 0
    for (fault, hits), (_, expected) in cells.items():
        outcome, took_s = seen.get((fault, hits), ('nothing, its lane died', 0))
        wrong += outcome != expected
        print(f'{"ok" if outcome == expected else "not ok"} t0025-target-faults: {fault:35} {hits!s:8} expected: {expected:50} seen: {outcome}')
        if os.environ.get('TIMES'):
            print(f'#   {took_s:.0f} s')
    print(f'# {len(cells)} cells in {time.monotonic() - started:.0f} s, {wrong} wrong')
    return 1 if wrong else 0


sys.exit(main())
