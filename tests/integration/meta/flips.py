"""Flips bits in the database of the running leader, one at a time, and compares all replies with a model.

usage: flips.py NAMES-CLIENT CAIRN CLUSTER-DIRECTORY FLIPS SEED
"""
import collections
import glob
import os
import random
import signal
import struct
import subprocess
import sys
import threading
import time

import deadline

program, cairn, cluster = sys.argv[1:4]
flips, seed = int(sys.argv[4]), int(sys.argv[5])
lot = random.Random(seed)
PAGE, HEADER = 4096, 16
BRANCH, BIG_VALUE, SUBTREE, NO_PAGE = 1, 1, 2, 2**64 - 1


def bytes_in_use(data):
    """Ranges of the last commit of an LMDB 0.9 file, by what they hold."""
    found = collections.defaultdict(list)

    def walk(page, tree):
        if page == NO_PAGE:
            return
        start = page * PAGE
        flags, lower = struct.unpack_from('<HH', data, start + 10)
        found['page header'].append((start, HEADER))
        found['offsets'].append((start + HEADER, lower - HEADER))
        for (offset,) in struct.iter_unpack('<H', data[start + HEADER:start + lower]):
            node = start + offset
            size, node_flags, key_size = struct.unpack_from('<IHH', data, node)
            value = node + 8 + key_size
            if flags & BRANCH:
                found['branch'].append((node, 8 + key_size))
                walk(size | node_flags << 32, tree)
                continue
            if tree == 'top' and node_flags & SUBTREE:
                walk(struct.unpack_from('<Q', data, value + 40)[0], data[node + 8:value].decode())
            if node_flags & BIG_VALUE:
                value = struct.unpack_from('<Q', data, value)[0] * PAGE + HEADER
            found[f'{tree} key'].append((node, 8 + key_size))
            found[f'{tree} value'] += [(value, size)] if size else []

    meta = max((0, PAGE), key=lambda at: struct.unpack_from('<Q', data, at + 144))
    found['meta page'].append((meta + 40, 112))
    walk(struct.unpack_from('<Q', data, meta + 80)[0], 'free list')
    walk(struct.unpack_from('<Q', data, meta + 128)[0], 'top')
    return found


def flip(node):
    """The process stands still meanwhile, or the page could be out of use before the bit is flipped."""
    with open(f'{cluster}/{node}/pid') as file:
        pid = int(file.read())
    os.kill(pid, signal.SIGSTOP)
    try:
        while any(open(path).read().rpartition(') ')[2][0] != 'T' for path in glob.glob(f'/proc/{pid}/task/*/stat')):
            time.sleep(0.001)
        with open(f'{cluster}/{node}/data/database/data.mdb', 'r+b', buffering=0) as file:
            data = file.read()
            ranges = bytes_in_use(data)
            kind = lot.choice(sorted(ranges) + ['rows key', 'rows value'] * 2)
            start, size = lot.choice(ranges[kind])
            at, bit = start + lot.randrange(size), lot.randrange(8)
            os.pwrite(file.fileno(), bytes([data[at] ^ 1 << bit]), at)
            return kind, f'{kind} of {node}, byte {at}, bit {bit}'
    finally:
        os.kill(pid, signal.SIGCONT)


def lines_of(node, word):
    with open(f'{cluster}/{node}/log', errors='replace') as log:
        return [line for line in log if word in line]


def leader():
    def term(node):
        return max((int(line.split('term=')[1].split()[0]) for line in lines_of(node, 'leader.ready')), default=0)
    return max(nodes, key=term)


def fail(text):
    sys.exit(f'seed={seed}, after {last}: {text}')


def ask(command):
    client.stdin.write(command + '\n')
    client.stdin.flush()
    lines = []
    while (line := client.stdout.readline().rstrip('\n')) != 'ok' and not line.startswith('no '):
        if not line:
            fail('the client has ended')
        lines.append(line)
    return line, lines


def must(command):
    verdict, lines = ask(command)
    if verdict != 'ok':
        fail(f'{command}: {verdict}')
    return lines


def look_up():
    for path, attributes in model.items():
        if must(f'stat {path}') != attributes:
            fail(f'{path} is not {attributes}')
    for path in gone:
        if ask(f'stat {path}') != absent:
            fail(f'{path} is back')


def list_all():
    paths = {line.split()[1] for line in must('list') if line[0] != 'd'}
    if paths != set(model):
        fail(f'the listing differs by {paths ^ set(model)}')


def make(path):
    must(f'create {path}')
    model[path] = must(f'stat {path}')


def change():
    """Files with chunks are renamed, and never removed."""
    for _ in range(3):
        old, new = lot.choice(sorted(model)), f'd/{lot.getrandbits(40):x}'
        if old in with_chunks:
            must(f'rename {old} {new}')
            model[new] = model.pop(old)
            with_chunks.symmetric_difference_update({old, new})
        else:
            must(f'unlink {old}')
            del model[old]
            make(new)
        gone.append(old)


def checkpoint():
    """It reads all rows. A leader that finds damage there gives no reply, and the next one is asked."""
    end = deadline.after(60)
    while (verdict := ask('checkpoint')[0]) != 'ok':
        if time.monotonic() > end:
            fail(f'checkpoint: {verdict}')


def rebuilds():
    return len(crashes) + sum(len(lines_of(node, ' meta.database ')) for node in nodes)


def force_rebuild(node):
    """The flip did no harm. It must not stay for the next one."""
    before, end = rebuilds(), deadline.after(60)
    with open(f'{cluster}/{node}/data/database/data.mdb', 'r+b', buffering=0) as file:
        while rebuilds() == before:
            if time.monotonic() > end:
                fail('zeros in the meta pages were not noticed')
            os.pwrite(file.fileno(), bytes(2 * PAGE), 0)
            change()
    checkpoint()


def has_ended(node):
    try:
        with open(f'{cluster}/{node}/pid') as pid:
            tasks = glob.glob(f'/proc/{int(pid.read())}/task/*/stat')
        return all(open(path).read().rpartition(') ')[2][0] == 'Z' for path in tasks)
    except OSError:  # a thread has ended meanwhile
        return False


def supervise():
    """As systemd does. LMDB may overwrite the heap and return, and the process then crashes elsewhere (database.md)."""
    while True:
        time.sleep(1)
        for node in filter(has_ended, nodes):
            crashes.append(last)
            subprocess.run([cairn, 'dev', 'start', '--dir', cluster, node], stdout=subprocess.DEVNULL)


last, crashes = 'the start', []
nodes = [os.path.basename(path) for path in glob.glob(f'{cluster}/m[0-9]')]
threading.Thread(target=supervise, daemon=True).start()
client = subprocess.Popen([program, cluster], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, errors='replace')
client.stdout.readline()
model = {path: must(f'stat {path}') for path in (line.split()[1] for line in must('list') if line[0] == 'f')}
with_chunks, gone, absent = set(model), collections.deque(maxlen=20), ask('stat d/never')
for number in range(150):
    make(f'd/empty-{number}')
counts, seen = collections.defaultdict(lambda: [0, 0]), 0
for _ in range(flips):
    node = leader()
    kind, last = flip(node)
    for step in lot.sample([look_up, list_all, change, checkpoint], 4):
        step()
    change()
    checkpoint()
    counts[kind][0] += 1
    counts[kind][1] += rebuilds() > seen
    if rebuilds() == seen:
        force_rebuild(node)
    seen = rebuilds()
look_up()
list_all()
client.stdin.close()
client.wait()
print('# flips and rebuilds:', ', '.join(f'{kind} {both[0]}/{both[1]}' for kind, both in sorted(counts.items())))
if sum(both[1] for both in counts.values()) < flips // 4:
    fail('few flips were noticed')
if len(crashes) > 1 + flips // 100:
    fail(f'too many crashes, after: {crashes}')
