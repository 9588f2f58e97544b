#!/usr/bin/env python3
"""Placement, repair and decommission at size, on one machine: prints figures, and fails only for what must never happen
(wrong contents, a refusal that does not come, missing copies), never on a time.

usage: scale.py BUILD [PART...]
  fill      makes a cluster of 5 chunkservers with 2 copies and writes FILES files of GIB in all
  drain     one server leaves while clients write and read; its directory is deleted, everything is compared
  faults    another one leaves while the leader and a chunkserver are killed; a third drain is cancelled
  join      a new server gets its share
  repair    a server dies permanently: the rate of its copies against two `cp` of the same bytes
  replicas  a tree of TREE_GIB goes 2 -> 3 -> 1 -> 2 copies while it is read and written
Without PART all of them, in this order. The cluster stays in BENCH_DIR between calls; KEEP=1 keeps it at the end.
environment: GIB=20 FILES=200000 TREE_GIB=5 SEED=1 KEEP=0 BENCH_DIR=/var/tmp/cairn-bench-scale"""
import json, multiprocessing, os, random, shutil, subprocess, sys, threading, time

BUILD = os.path.abspath(sys.argv[1]) if len(sys.argv) > 1 else sys.exit(__doc__)
GIB, FILES = float(os.environ.get('GIB', 20)), int(os.environ.get('FILES', 200000))
TREE_GIB, SEED = float(os.environ.get('TREE_GIB', 5)), int(os.environ.get('SEED', 1))
BASE = os.environ.get('BENCH_DIR', '/var/tmp/cairn-bench-scale')
D, M = f'{BASE}/cluster', f'{BASE}/mnt'
CAIRN = f'{BUILD}/tools/cairn'
POOL_SIZE, HEADER, WRITERS, GIBIBYTE = 32 << 20, 16, 16, 1 << 30
os.environ.update(CAIRN_CLUSTER=D, CAIRN_DEV=D)
failed = 0


def check(good, text, *details):
    global failed
    failed += not good
    for line in details if not good else []:
        print(f'# {line}'[:400])
    print(f'{"ok" if good else "not ok"} {text}', flush=True)


def figure(name, value):
    print(f'{name:<58} {value}', flush=True)


def cairn(*words, seconds=120, shown=False):
    done = subprocess.run([CAIRN, *words], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=seconds)
    if shown:
        print(f'$ cairn {" ".join(words)}\n{done.stdout}{done.stderr}'.rstrip(), flush=True)
    return done


def status():
    done = cairn('status', '-o', 'json')
    return json.loads(done.stdout) if done.returncode == 0 else {}


def server(name):
    return next((s for s in status().get('servers', []) if s['id'] == name), {})


def wait_for(seconds, condition, pause=0.2):
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            return False
        time.sleep(pause)
    return True


def all_copies():
    s = status()
    return bool(s) and s['replicas']['under'] == 0 and s['replicas']['unavailable'] == 0


# ---- contents that need not be kept: a header with the file's number and version, then a part of one random pool

def contents(pool, number, version, size):
    at = (number * 7919 + version * 104729) % (POOL_SIZE - size) if size < POOL_SIZE else 0
    return b'%08d%08d' % (number, version) + pool[at:at + max(0, size - HEADER)]


def size_of(number, mean):
    return HEADER + int(min(random.Random(number).expovariate(1 / mean), 16 * mean))


def pool_of():
    return random.Random(SEED).randbytes(POOL_SIZE)


def write_files(directory, first, count, mean, part):
    pool = pool_of()
    for number in range(first + part, first + count, WRITERS):
        with open(f'{directory}/{number // 1000}/{number}', 'wb', buffering=0) as f:
            f.write(contents(pool, number, 0, size_of(number, mean)))


def compare_files(directory, first, count, mean, part, wrong):
    pool = pool_of()
    for number in range(first + part, first + count, WRITERS):
        try:
            with open(f'{directory}/{number // 1000}/{number}', 'rb', buffering=0) as f:
                good = f.read() == contents(pool, number, 0, size_of(number, mean))
        except OSError as error:
            good = False
            print(f'# {number}: {error}')
        if not good:
            with wrong.get_lock():
                wrong.value += 1


def in_parts(function, *arguments):
    parts = [multiprocessing.Process(target=function, args=(*arguments[:4], part, *arguments[4:])) for part in range(WRITERS)]
    for p in parts:
        p.start()
    for p in parts:
        p.join()
    return all(p.exitcode == 0 for p in parts)


def write_tree(directory, first, count, mean):
    for n in range(first // 1000, (first + count - 1) // 1000 + 1):
        os.makedirs(f'{directory}/{n}', exist_ok=True)
    good = in_parts(write_files, directory, first, count, mean)
    return good and subprocess.run(['sync', '-f', directory]).returncode == 0


def compare_tree(text, directory, first, count, mean):
    wrong = multiprocessing.Value('i', 0)
    empty_caches()
    good = in_parts(compare_files, directory, first, count, mean, wrong)
    check(good and wrong.value == 0, f'{text}: {count} files read back equal', f'{wrong.value} are not')


def empty_caches():
    """What is read next comes from the chunkservers."""
    cairn('umount', M)
    cairn('dev', 'up', '--dir', D, '--mount', M)


def mean_size():
    return GIB * GIBIBYTE / FILES


# ---- clients whose waiting is measured: the same pace, whatever the cluster does

class Clients:
    PACE_S, SIZE = 0.02, 64 << 10

    def __init__(self, name):
        self.directory, self.pool, self.chance = f'{M}/{name}', pool_of(), random.Random(SEED)
        os.makedirs(self.directory, exist_ok=True)
        self.times, self.errors, self.written, self.stop = {'write+fsync': [], 'read': []}, [], {}, False
        self.threads = [threading.Thread(target=self.run, args=(kind,)) for kind in self.times]
        for t in self.threads:
            t.start()

    def run(self, kind):
        number, due = 0, time.monotonic()
        while not self.stop:
            due = max(due + self.PACE_S, time.monotonic() - 1)
            time.sleep(max(0, due - time.monotonic()))
            number += 1
            began = time.monotonic()
            try:
                self.write(number) if kind != 'read' else self.read()
            except OSError as error:
                self.errors.append(f'{kind}: {error}')
            self.times[kind].append((began, time.monotonic() - began))

    def write(self, number):
        with open(f'{self.directory}/{number % 500}', 'wb', buffering=0) as f:
            f.write(contents(self.pool, number % 500, number, self.SIZE))
            os.fsync(f.fileno())
        self.written[number % 500] = number

    def read(self):
        number = self.chance.randrange(FILES)
        with open(f'{M}/tree/{number // 1000}/{number}', 'rb', buffering=0) as f:
            if f.read() != contents(self.pool, number, 0, size_of(number, mean_size())):
                self.errors.append(f'read: {number} has other contents')

    def end(self):
        self.stop = True
        for t in self.threads:
            t.join()
        for name, version in self.written.items():
            with open(f'{self.directory}/{name}', 'rb') as f:
                if f.read() != contents(self.pool, name, version, self.SIZE):
                    self.errors.append(f'{self.directory}/{name} has other contents')

    def p(self, kind, part, since=0.0, until=1e18):
        waits = sorted(took for at, took in self.times[kind] if since <= at < until)
        return waits[min(len(waits) - 1, int(len(waits) * part))] * 1000 if waits else 0


def tell_clients(name, clients, since, until):
    for kind in clients.times:
        figure(f'{name}: {kind}, p50 p99 max ms',
               ' '.join(f'{clients.p(kind, part, since, until):.1f}' for part in (0.5, 0.99, 1)))


# ---- CPU time of the daemons

def cpu_seconds(without=''):
    total = 0
    for name in sorted(set(os.listdir(D)) - {without}):
        try:
            fields = open(f'/proc/{open(f"{D}/{name}/pid").read().strip()}/stat').read().rsplit(')', 1)[1].split()
            total += int(fields[11]) + int(fields[12])
        except (OSError, NotADirectoryError):
            pass
    return total / os.sysconf('SC_CLK_TCK')


def empty_trash():
    """All servers share one disk here, which would be too full for what follows: what they put away for a day goes at once."""
    for name in os.listdir(D):
        if os.path.isdir(f'{D}/{name}/data/trash'):
            subprocess.run(['find', f'{D}/{name}/data/trash', '-type', 'f', '-delete'])


# ---- the parts

def fill():
    shutil.rmtree(BASE, ignore_errors=True)
    os.makedirs(M)
    cairn('dev', 'up', '--dir', D, '--mount', M, '--chunk', '5', shown=True)
    began = time.monotonic()
    check(write_tree(f'{M}/tree', 0, FILES, mean_size()), f'{FILES} files of {GIB} GiB are written')
    took = time.monotonic() - began
    figure('fill: files/s, MiB/s', f'{FILES / took:.0f} {GIB * 1024 / took:.0f}')
    cairn('status', shown=True)


def follow(events, *words):
    """What a script sees of the same job, with the time of each event."""
    p = subprocess.Popen([CAIRN, *words, '-o', 'json'], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
    thread = threading.Thread(target=lambda: events.extend((time.monotonic(), json.loads(line)) for line in p.stdout))
    thread.start()
    return thread


def judge_progress(name, events, ended):
    told = [(at, e) for at, e in events if e['event'] == 'progress' and e['state'] == 'running']
    percents = [e['percent'] for _, e in told]
    done = [(e['chunks_done'], e['bytes_done']) for _, e in told]
    check(bool(told) and percents == sorted(percents) and done == sorted(done), f'{name}: progress never goes back', percents)
    if not told:
        return
    for after in (10, 30, 60, 90, 120):
        later = [(at, e) for at, e in told if at >= told[0][0] + after and e['eta_ms'] is not None]
        if later:
            at, e = later[0]
            figure(f'{name}: ETA / truth after {after} s', f'{e["eta_ms"] / 1000:.0f} s / {ended - at:.0f} s')


def drain():
    clients = Clients('beside')
    time.sleep(60)
    cairn('server', 'drain', 'c3', '--dry-run', shown=True)
    before, events, cpu = server('c3'), [], cpu_seconds()
    began = time.monotonic()
    watcher = None
    print('$ cairn server drain c3 --wait', flush=True)
    p = subprocess.Popen([CAIRN, 'server', 'drain', 'c3', '--wait'], stdin=subprocess.DEVNULL)
    if wait_for(20, lambda: 'drain c3' in cairn('job', 'ls').stdout):
        watcher = follow(events, 'server', 'drain', 'c3', '--wait')
    check(p.wait() == 0, 'drain: exit 0')
    ended = time.monotonic()
    if watcher:
        watcher.join()
    cpu, gib = cpu_seconds() - cpu, before['chunk_bytes'] / GIBIBYTE
    time.sleep(1)
    clients.end()
    judge_progress('drain', events, ended)
    figure('drain: GiB, s, MiB/s', f'{gib:.1f} {ended - began:.0f} {gib * 1024 / (ended - began):.0f}')
    figure('drain: CPU-seconds of all daemons, clients included', f'{cpu:.0f}')
    tell_clients('clients before', clients, 0, began)
    tell_clients('clients during the drain', clients, began, ended)
    check(not clients.errors, 'drain: clients met no error', *clients.errors[:5])
    cairn('dev', 'kill', '--dir', D, 'c3')
    shutil.rmtree(f'{D}/c3/data')
    check(cairn('server', 'remove', 'c3', shown=True).returncode == 0, 'c3 is removed')
    check(cairn('dev', 'remove-chunk', '--dir', D, 'c3', shown=True).returncode == 0, 'its process, too')
    compare_tree('without c3 and its directory', f'{M}/tree', 0, FILES, mean_size())
    check(all_copies(), 'every copy is there')


def faults():
    clients, events = Clients('beside-faults'), []
    p = subprocess.Popen([CAIRN, 'server', 'drain', 'c4', '--wait'], stdin=subprocess.DEVNULL)
    wait_for(20, lambda: 'drain c4' in cairn('job', 'ls').stdout)
    watcher = follow(events, 'server', 'drain', 'c4', '--wait')
    time.sleep(8)
    cairn('dev', 'kill', '--dir', D, 'leader', shown=True)
    time.sleep(4)
    cairn('dev', 'kill', '--dir', D, 'c5', shown=True)
    time.sleep(6)
    cairn('dev', 'start', '--dir', D, 'all', shown=True)
    check(p.wait() == 0, 'drain with a killed leader and a killed chunkserver: exit 0')
    ended = time.monotonic()
    watcher.join()
    judge_progress('drain with faults', events, ended)
    clients.end()
    check(not clients.errors, 'drain with faults: clients met no error', *clients.errors[:5])
    check(cairn('dev', 'remove-chunk', '--dir', D, 'c4', shown=True).returncode == 0, 'c4 is removed')
    shutil.rmtree(f'{D}/c4', ignore_errors=True)
    third = subprocess.Popen([CAIRN, 'server', 'drain', 'c1', '--wait', '--yes'], stdin=subprocess.DEVNULL)
    wait_for(60, lambda: any(j['shards_done'] > 20 for j in json.loads(cairn('job', 'ls', '-o', 'json').stdout)
                             if j['state'] == 'running'))
    job = next(j['job'] for j in json.loads(cairn('job', 'ls', '-o', 'json').stdout) if j['state'] == 'running')
    check(cairn('job', 'cancel', job, shown=True).returncode == 0, 'the third is cancelled')
    check(third.wait() == 9, 'who waits for it hears of that')
    check(server('c1')['condition'] == 'active', 'c1 is active again')
    others = [s['id'] for s in status()['servers']][1:]
    check(cairn('server', 'drain', *others, '--dry-run', shown=True).returncode == 7, 'too few would stay: refused')
    compare_tree('after the drains', f'{M}/tree', 0, FILES, mean_size())


def is_balanced(name):
    rows = {s['id']: s['slots'] for s in status().get('servers', [])}
    return rows.get(name, 0) * len(rows) >= 0.94 * sum(rows.values())


def resynced(without=''):
    return sum(s['resync_bytes'] for s in status()['servers'] if s['id'] != without)


def join():
    wait_for(300, all_copies)
    time.sleep(15) # what the cancelled drain left is put back first
    wait_for(300, lambda: not any(s['slots_moving'] for s in json.loads(cairn('server', 'ls', '-o', 'json').stdout)))
    before, began = resynced(), time.monotonic()
    cairn('dev', 'add-chunk', '--dir', D, shown=True)
    name = status()['servers'][-1]['id']
    emptied = [began]

    def moved_enough():
        if time.monotonic() > emptied[0] + 10:
            empty_trash()
            emptied[0] = time.monotonic()
        return is_balanced(name)

    check(wait_for(900, moved_enough), f'{name} gets its share')
    check(wait_for(300, lambda: not any(s['slots_moving'] for s in json.loads(cairn('server', 'ls', '-o', 'json').stdout))),
          'and then nothing moves')
    servers = status()['servers']
    stored, moved = sum(s['chunk_bytes'] for s in servers), resynced() - before
    slots = [s['slots'] for s in servers]
    figure('join: GiB moved / its share, s', f'{moved / GIBIBYTE:.2f} / {stored / len(servers) / GIBIBYTE:.2f} = '
           f'{moved * len(servers) / stored:.2f}, {time.monotonic() - began:.0f}')
    figure('join: most and least slots / mean', f'{max(slots) * len(slots) / sum(slots):.3f} {min(slots) * len(slots) / sum(slots):.3f}')
    check(moved * len(servers) <= 1.25 * stored, 'at most 1.25 of the ideal has moved')
    check(max(slots) * len(slots) <= 1.06 * sum(slots), 'balanced within 6 %')
    cairn('server', 'ls', shown=True)


def copy_twice(source):
    """Two cp at once, each of half of the directories: the same bytes, between two directories of this disk. The files they made
    stay, empty, until the repair is measured: where some were deleted, ext4 needs much longer for new ones for a while."""
    directories = sorted(n for n in os.listdir(source) if os.path.isdir(f'{source}/{n}') and n not in ('index', 'trash'))
    target = f'{BASE}/copied.{len(os.listdir(BASE))}'
    os.makedirs(target)
    os.sync()
    drop_caches()
    began = time.monotonic()
    copies = [subprocess.Popen(['cp', '-r', *(f'{source}/{n}' for n in directories[half::2]), target]) for half in (0, 1)]
    for p in copies:
        p.wait()
    took = time.monotonic() - began
    subprocess.run(['sync', '-f', target])
    synced = time.monotonic() - began
    size = int(subprocess.run(['du', '-sb', target], capture_output=True, text=True).stdout.split()[0])
    subprocess.run(['find', target, '-type', 'f', '-exec', 'truncate', '-s', '0', '{}', '+'])
    os.sync()
    return size, took, synced


def drop_caches():
    with open('/proc/sys/vm/drop_caches', 'w') as f:
        f.write('3')


def repair():
    wait_for(300, all_copies)
    victim = status()['servers'][-1]
    name, held = victim['id'], victim['chunk_bytes']
    size, took, synced = copy_twice(f'{D}/{name}/data')
    figure('two cp of a server\'s files: MiB/s, with sync', f'{size / took / (1 << 20):.0f} {size / synced / (1 << 20):.0f}')
    down_out_s = 10 # of a local cluster
    clients = Clients('beside-repair')
    time.sleep(60)
    quiet_until = time.monotonic()
    size, took, synced = copy_twice(f'{D}/{name}/data')
    cp_until = time.monotonic()
    figure('the same beside the clients', f'{size / took / (1 << 20):.0f} {size / synced / (1 << 20):.0f}')
    before, killed = resynced(name), time.monotonic()
    cairn('dev', 'kill', '--dir', D, name, shown=True)
    wait_for(60, lambda: server(name).get('state') == 'down')
    check(wait_for(60, lambda: resynced(name) > before), 'repair starts')
    began, cpu = time.monotonic(), cpu_seconds(name)
    check(wait_for(1800, all_copies, pause=0.5), 'every copy is there again')
    ended = time.monotonic()
    cpu = cpu_seconds(name) - cpu
    clients.end()
    rate = held / (ended - began)
    figure('repair: first bytes after the death (down_out is 10 s)', f'{began - killed:.1f} s = down_out + {began - killed - down_out_s:.1f} s')
    figure('repair: GiB, s, MiB/s', f'{held / GIBIBYTE:.1f} {ended - began:.0f} {rate / (1 << 20):.0f}')
    figure('repair: its rate / that of two cp beside clients, with sync', f'{rate * took / size:.2f} {rate * synced / size:.2f}')
    figure('repair: CPU-seconds per GiB (all daemons, clients included)', f'{cpu / (held / GIBIBYTE):.1f}')
    tell_clients('clients before', clients, 0, quiet_until)
    tell_clients('clients beside two cp', clients, quiet_until, cp_until)
    tell_clients('clients during the repair', clients, began, ended)
    check(not clients.errors, 'repair: clients met no error', *clients.errors[:5])
    shutil.rmtree(f'{D}/{name}/data')
    for copied in (n for n in os.listdir(BASE) if n.startswith('copied.')):
        shutil.rmtree(f'{BASE}/{copied}')
    check(cairn('server', 'forget', name, '--data-loss', '--yes', shown=True).returncode == 0, f'{name} is forgotten')
    cairn('dev', 'remove-chunk', '--dir', D, name, shown=True)
    compare_tree('after the repair', f'{M}/tree', 0, FILES, mean_size())


def replicas():
    count, directory = int(TREE_GIB * GIBIBYTE / (1 << 20)), f'{M}/copies'
    check(write_tree(directory, 0, count, 1 << 20), f'a tree of {TREE_GIB} GiB is written')
    stop, errors, pool = threading.Event(), [], pool_of()

    def use():
        chance, number = random.Random(SEED), 0
        while not stop.is_set():
            n, number = chance.randrange(count), number + 1
            with open(f'{directory}/{n // 1000}/{n}', 'rb', buffering=0) as f:
                if f.read() != contents(pool, n, 0, size_of(n, 1 << 20)):
                    errors.append(f'{n} has other contents')
            with open(f'{directory}/0/new{number % 100}', 'wb', buffering=0) as f:
                f.write(contents(pool, number % 100, number, 100000))
            time.sleep(0.01)

    thread = threading.Thread(target=use)
    thread.start()
    for copies in (3, 1, 2):
        began = time.monotonic()
        done = cairn('replicas', 'set', str(copies), directory, '-r', '--wait', '--yes', seconds=1800, shown=True)
        check(done.returncode == 0, f'{copies} copies')
        figure(f'{copies} copies: s', f'{time.monotonic() - began:.0f}')
        files = [f'{directory}/{n // 1000}/{n}' for n in random.Random(copies).sample(range(count), 50)]
        rows = json.loads(cairn('replicas', 'get', '-o', 'json', *files).stdout)
        check(all(r['replicas'] == r['replicas_now'] == copies for r in rows), f'50 files of it have {copies}',
              *[r for r in rows if r['replicas_now'] != copies][:3])
    stop.set()
    thread.join()
    check(not errors, 'what was read meanwhile was right', *errors[:5])
    compare_tree('with other copies', directory, 0, count, 1 << 20)


PARTS = {f.__name__: f for f in (fill, drain, faults, join, repair, replicas)}
chosen = sys.argv[2:] or list(PARTS)
if any(part not in PARTS for part in chosen):
    sys.exit(__doc__)
try:
    for part in chosen:
        print(f'== {part}', flush=True)
        if part != 'fill':
            empty_trash()
        PARTS[part]()
finally:
    if not sys.argv[2:] and os.environ.get('KEEP', '0') == '0':
        cairn('dev', 'down', '--dir', D)
        shutil.rmtree(BASE, ignore_errors=True)
print(f'{failed} failed')
sys.exit(failed > 0)
