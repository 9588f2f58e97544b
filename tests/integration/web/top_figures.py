"""The steps of t0077-top.sh that compute: top_figures.py CAIRN STEP ARGUMENTS..."""
import fcntl
import json
import mmap
import os
import pty
import re
import struct
import subprocess
import sys
import termios
import threading
import time

CAIRN = sys.argv[1]
BLOCK = 16 << 10


def cairn(*words):
    return subprocess.run([CAIRN, *words], check=True, stdout=subprocess.PIPE).stdout


def listing():
    return json.loads(cairn('client', 'ls', '-o', 'json'))


def session_of(answer, mount):
    return next(s for s in answer['sessions'] if s['mount'] == mount)


def settled(mount):
    """The listing, once a keep-alive has come that left the mount after this call."""
    ages = set()
    while len(ages - {None}) < 3:
        answer = listing()
        ages.add(session_of(answer, mount)['age_ms'])
        time.sleep(0.1)
    return answer


def near(what, told, true):
    print(f'{what}: told {told:.0f}, true {true:.0f}')
    assert abs(told - true) <= 0.02 * true, what


def work(path, writes, reads):
    """As user 1004. Direct I/O makes each call one request of the kernel."""
    if os.fork() == 0:
        os.setuid(1004)
        fd, block = os.open(path, os.O_RDWR | os.O_CREAT | os.O_DIRECT), mmap.mmap(-1, BLOCK)
        done = sum(os.pwritev(fd, [block], i % 256 * BLOCK) for i in range(writes))
        done += sum(os.preadv(fd, [block], i % 256 * BLOCK) for i in range(reads))
        os._exit(done != (writes + reads) * BLOCK)
    assert os.wait()[1] == 0


def job(mount, writes=1200, reads=800):
    """Rates times their intervals must add up to the job, however the intervals cut it."""
    before, began = settled(mount), time.monotonic()
    top = subprocess.Popen([CAIRN, 'top', '-o', 'json', '-w'], stdout=subprocess.PIPE)
    top.stdout.readline()
    work(f'{mount}/project/out.bin', writes, reads)
    end_ms, rows = session_of(settled(mount), mount)['age_ms'], []
    assert abs((end_ms - session_of(before, mount)['age_ms']) / 1000 - (time.monotonic() - began)) < 1.5, 'ages follow the clock'
    while not rows or rows[-1]['age_ms'] < end_ms:
        sample = json.loads(top.stdout.readline())
        row = session_of(sample, mount)
        if row['rates']:
            rows.append(row)
            assert row['rates']['calls_per_s'] < 100 or sample['sessions'][0] == row, 'the busiest is first'
    top.terminate()
    for name, true in ('write_bytes', writes * BLOCK), ('read_bytes', reads * BLOCK), ('calls', writes + reads):
        near(f'top, {name}', sum(r['rates'][f'{name}_per_s'] * r['rates']['interval_ms'] / 1000 for r in rows), true)
        near(f'total, {name}', sample['total'][name] - before['total'][name], true)
    assert any((r['busiest_uid'], r['busiest_file']) == (1004, '/project/out.bin') for r in rows), rows
    assert row['load']['errors'] == 0 and row['load']['latency']['sum_us'] > 0


def tool(directory, size=5 << 20):
    with open(f'{directory}/source', 'wb') as source:
        source.write(os.urandom(size))
    before = listing()['total']
    cairn('cp', f'{directory}/source', 'cairn:/copied')
    cairn('cat', 'cairn:/copied')
    after = listing()['total']
    for name in 'write_bytes', 'read_bytes':
        near(name, after[name] - before[name], size)


def disks():
    targets = json.loads(cairn('disk', 'ls', '-o', 'json'))
    assert sum(t['disk_latency']['count'] for t in targets) >= 16, 'the job has written over 16 MiB, at most 1 MiB at a time'
    assert sum(t['disk_latency']['sum_us'] for t in targets) > 0


def screen(wanted):
    """What `cairn top` draws on a terminal, until it shows `wanted`."""
    ours, its = pty.openpty()
    fcntl.ioctl(its, termios.TIOCSWINSZ, struct.pack('4H', 24, 200, 0, 0))
    top, drawn = subprocess.Popen([CAIRN, 'top'], stdout=its), b''
    while wanted not in drawn or drawn.count(b'MOUNT') < 2:
        drawn += os.read(ours, 4096)
    top.terminate()
    return drawn.replace(b'\x1b[H\x1b[2J', b'').replace(b'\r\n', b'\n')


def names(mount):
    name, shown, ends = b'f\x1b]0;x\x07"\xe2\x80\xae\xc3\xa4', r'/f\x1b]0;x\x07\x22\xe2\x80\xaeä'.encode(), threading.Event()

    def write():
        with open(os.fsencode(mount) + b'/' + name, 'wb', buffering=0) as file:
            while not ends.wait(0.01):
                file.write(b'x')

    threading.Thread(target=write, daemon=True).start()
    for text in screen(shown), cairn('top'), cairn('client', 'ls'):
        assert not re.search('[\0-\t\v-\x1f\x7f-\x9f\u202e]', text.decode()), text
        assert rb'e\x1b[2J\x0a\x22\xc2\x9b\xff<b>:' in text, text
    row = session_of(listing(), mount)
    ends.set()
    assert row['name'] == 'e\x1b[2J\n"\x9b\\xff<b>' and row['busiest_file'] == '/' + name.decode(), row


def leader(mount, directory):
    work(f'{mount}/project/out.bin', 100, 0)
    before = settled(mount)
    cairn('dev', 'kill', '--dir', directory, 'leader')
    after = settled(mount)
    assert after['term'] > before['term'] and after['total']['write_bytes'] == 0, after['total']
    assert session_of(after, mount)['load']['write_bytes'] == 100 * BLOCK, 'the session keeps its own'


globals()[sys.argv[2]](*sys.argv[3:])
