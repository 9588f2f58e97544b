"""A whole cluster and two mounts under faults while a server is drained; run by t0024.

usage: chaos.py BUILD WORK    environment: SEED RUNS LENGTH FAULTS (see t0024)

Expects to have a network namespace to itself. Metaserver i is 127.0.1.i, chunkserver i 127.0.2.i. Each daemon and each mount
runs with a group id of its own, so that nftables can drop what one of them sends to another: one way, while the rest flows."""
import multiprocessing, os, pickle, random, signal, subprocess, sys, time
import chunk_files, cluster
from cluster import wait_for

build, work = sys.argv[1:3]
seed = int(os.environ.get('SEED') or random.randrange(1, 1 << 30))
runs = int(os.environ.get('RUNS') or 1)
length_s = float(os.environ.get('LENGTH') or 30)
chosen = (os.environ.get('FAULTS') or 'kill-meta,kill-chunk,pause,cut,drain').split(',')
COPIES, GROUP, FILES_MAX = 3, 30000, 60
METAS, CHUNKS, MOUNTS = cluster.names('m', 3), cluster.names('c', 5), cluster.names('f', 2)
NODES = METAS + CHUNKS + MOUNTS
figures = dict.fromkeys('kills pauses cuts drains files bytes reads'.split(), 0)
failed = 0


def step(good, text, *details):
    global failed
    failed += not good
    for line in details if not good else []:
        print('# ' + str(line)[:300])
    print(f'{"ok" if good else "not ok"} t0024-chaos: {text}', flush=True)


def nft(text):
    subprocess.run(['nft', '-f', '-'], input=text, text=True, check=True)


class Cluster(cluster.Cluster):
    def __init__(self):
        super().__init__(build, work, '127.0', len(METAS), len(CHUNKS), COPIES,
                         ['--shards', '64', '--down-out', '5s', '--checkpoint-log', '4MiB'], ['--stray-grace', '1s', '--inventory-every', '10s'])
        subprocess.run(['ip', 'link', 'set', 'lo', 'up'], check=True)
        self.heal()
        self.start(*METAS, *CHUNKS)
        for mount in MOUNTS:
            self.mount(mount)

    def popen_options(self, node):
        return {'group': GROUP + NODES.index(node)}

    def unmount(self, node):
        if not super().unmount(node):
            step(False, f'{node} ends when it is unmounted')

    def heal(self):
        nft('add table inet cut\ndelete table inet cut\n')

    def cut(self, pairs):
        rules = '\n'.join(f'meta skgid {GROUP + NODES.index(a)} ip daddr {self.address(b).split(":")[0]} drop' for a, b in pairs)
        nft('table inet cut {\nchain output {\ntype filter hook output priority 0\n' + rules + '\n}\n}\n')

    def end(self):
        self.heal()
        for node in MOUNTS:
            self.unmount(node)
        running = [node for node in CHUNKS + METAS if self.process[node].poll() is None]
        for node in CHUNKS + METAS:
            if node not in running:
                step(False, f'{node} runs to the end', f'status {self.process[node].returncode}')
        for node in self.stop(*running):
            step(False, f'{node} stops when it is told to')


class Worker(multiprocessing.get_context('fork').Process):
    """Writes files through one mount and fsyncs each; reads them back; overwrites, appends, cuts and removes. A process of its
    own: a child of whoever has files open on a mount that hangs would hang with it, when it closes them."""

    def __init__(self, mount, number, end):
        super().__init__(daemon=True)
        self.chance, self.root, self.end = random.Random(number), f'{work}/{mount}', end
        self.directory, self.known, self.error = f'w{number}', {}, None
        self.figures, self.result = dict.fromkeys(('files', 'bytes', 'reads'), 0), f'{work}/w{number}.result'

    def write(self, name, data, flags):
        fd = os.open(f'{self.root}/{name}', flags | os.O_WRONLY)
        try:
            at = 0
            while at < len(data):
                at += os.write(fd, data[at:at + 131072])
            os.fsync(fd)
        finally:
            os.close(fd)

    def one(self, number):
        chance = self.chance
        crowded = len(self.known) >= FILES_MAX
        if crowded or (self.known and chance.random() < 0.35):
            name = chance.choice(list(self.known))
            old, tail = self.known.pop(name), chance.randbytes(chance.choice((10, 5000, 80000)))
            kind = 3 if crowded else chance.randrange(4)
            if kind == 0:
                self.write(name, tail, os.O_APPEND)
                data = old + tail
            elif kind == 1:
                os.truncate(f'{self.root}/{name}', len(old) // 2)
                os.truncate(f'{self.root}/{name}', len(old))
                self.write(name, b'', 0)
                data = old[:len(old) // 2] + bytes(len(old) - len(old) // 2)
            elif kind == 2:
                self.write(name, tail, 0)
                data = tail + old[len(tail):]
            else:
                os.unlink(f'{self.root}/{name}')
                return
            self.known[name] = data
        else:
            name = f'{self.directory}/f{number}'
            data = chance.randbytes(chance.choice((1, 100, 4096, 70000, 300000, 1500000)))
            self.write(name, data, os.O_CREAT | os.O_EXCL)
            self.known[name] = data
            self.figures['files'] += 1
        self.figures['bytes'] += len(data)

    def check(self):
        if not self.known:
            return
        name = self.chance.choice(list(self.known))
        with open(f'{self.root}/{name}', 'rb') as f:
            if f.read() != self.known[name]:
                raise ValueError(f'{name} reads wrong')
        self.figures['reads'] += 1

    def run(self):
        try:
            os.mkdir(f'{self.root}/{self.directory}')
            number = 0
            while time.monotonic() < self.end:
                number += 1
                self.one(number)
                self.check()
        except (OSError, ValueError) as e:
            self.error = f'{self.directory}: {e}'
        with open(self.result, 'wb') as f:
            pickle.dump((self.error, self.known, self.figures), f)

    def take_result(self):
        self.join(timeout=180)
        if self.is_alive() or not os.path.exists(self.result):
            self.error = 'it hangs, or died'
            return
        with open(self.result, 'rb') as f:
            self.error, self.known, counts = pickle.load(f)
        os.unlink(self.result)
        for name, count in counts.items():
            figures[name] += count


class Faults:
    def __init__(self, cluster, chance, is_over):
        self.cluster, self.chance, self.is_over, self.draining = cluster, chance, is_over, None

    def wait(self, seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end and not self.is_over():
            time.sleep(0.05)

    def kill_meta(self):
        self.kill(self.chance.choice(METAS))

    def kill_chunk(self):
        self.kill(*self.chance.sample(CHUNKS, self.chance.choice((1, 1, 2))))

    def kill(self, *nodes):
        for node in nodes:
            self.cluster.kill(node)
            figures['kills'] += 1
        self.wait(self.chance.choice((0.1, 1, 4, 8)))
        for node in nodes:
            self.cluster.start(node)

    def pause(self):
        """Often a little longer than the lease of 3 s, and than an election."""
        node = self.chance.choice(METAS + CHUNKS)
        self.cluster.process[node].send_signal(signal.SIGSTOP)
        figures['pauses'] += 1
        self.wait(self.chance.choice((self.chance.uniform(0.1, 2), self.chance.uniform(2.5, 5), 8)))
        self.cluster.process[node].send_signal(signal.SIGCONT)

    def cut(self):
        """What one sends to some others is lost; what they send to it arrives."""
        node = self.chance.choice(NODES)
        others = [n for n in METAS + CHUNKS if n != node]
        self.cluster.cut([(node, other) for other in self.chance.sample(others, self.chance.randrange(1, 5))])
        figures['cuts'] += 1
        self.wait(self.chance.uniform(0.5, 6))
        self.cluster.heal()

    def drain(self):
        if self.draining is None:
            node = self.chance.choice(CHUNKS)
            if self.cluster.tool('server', 'drain', node, seconds=30).returncode == 0:
                self.draining = node
                figures['drains'] += 1
        self.wait(self.chance.uniform(0.5, 3))

    def run(self):
        steps = {'kill-meta': self.kill_meta, 'kill-chunk': self.kill_chunk, 'pause': self.pause, 'cut': self.cut, 'drain': self.drain}
        while not self.is_over():
            self.wait(self.chance.uniform(0.2, 2))
            if not self.is_over():
                steps[self.chance.choice(chosen)]()


def job_is_over(nodes):
    done = nodes.tool('job', 'ls', '-o', 'json', seconds=20)
    return done.returncode == 0 and '"running"' not in done.stdout


def contents_wrong(workers, mount):
    for worker in workers:
        for name, data in worker.known.items():
            with open(f'{work}/{mount}/{name}', 'rb') as f:
                if f.read() != data:
                    return f'{name} differs through {mount}'
    return ''


def one_run(number):
    chance = random.Random(number)
    nodes = Cluster()
    end = time.monotonic() + length_s
    is_over = lambda: time.monotonic() > end
    workers = [Worker(MOUNTS[i % 2], i + 1, end) for i in range(4)]
    for worker in workers:
        worker.start()
    faults = Faults(nodes, chance, is_over)
    faults.run()
    nodes.heal()
    for worker in workers:
        worker.take_result()
        step(not worker.error, f'no error and no hang for {worker.directory}', worker.error)
    if faults.draining:
        step(wait_for(120, lambda: job_is_over(nodes)), f'the drain of {faults.draining} ends', nodes.tool('job', 'ls').stdout)
    step(wait_for(120, nodes.all_copies), f'{COPIES} copies of everything', nodes.tool('status').stdout)
    for mount in MOUNTS:  # with cold caches
        nodes.unmount(mount)
        nodes.mount(mount)
        wrong = contents_wrong(workers, mount)
        step(not wrong, f'every byte is there through {mount}', wrong)
    inodes = {os.stat(os.path.join(directory, name)).st_ino for directory, _, names in os.walk(f'{work}/f1') for name in names}
    nodes.purge_trash()
    wait_for(60, lambda: nodes.status().get('deletes_pending', 0) == 0)
    wait_for(90, lambda: nodes.was_still(5))
    nodes.end()
    chunks, wrong = chunk_files.compare(work, inodes, COPIES)
    step(not wrong, f'{chunks} chunks: whole, equal, {COPIES} of each, nothing else on the disks', f'{len(wrong)} wrong', *wrong[:12])


def main():
    print(f'# seed={seed} runs={runs} length={length_s:.0f}', flush=True)
    for number in range(seed, seed + runs):
        before = failed
        one_run(number)
        if failed > before:
            print(f'# again: SEED={number} RUNS=1')
            break
        for node in METAS + CHUNKS:
            subprocess.run(['rm', '-rf', f'{work}/{node}'], check=True)
    print('# ' + ', '.join(f'{value} {name}' for name, value in figures.items()))
    return 1 if failed else 0


sys.exit(main())
