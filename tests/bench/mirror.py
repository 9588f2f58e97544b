#!/usr/bin/env python3
"""What the rounds of a mirror cost (docs/internals/benchmarks.md). Prints; never fails on a time. Needs root and strace.

usage: tests/lib/own_network.sh mirror.py BUILD
environment: FILES=200000, empty, in directories of 100; PEERS='rsync restic cp', or less
"Sends" are the system calls with which the standby writes to the source. Requests that leave together count once."""
import json, os, re, shutil, subprocess, sys, tempfile, threading, time

BUILD = os.path.abspath(sys.argv[1]) if len(sys.argv) > 1 else sys.exit(__doc__)
FILES, PEERS = int(os.environ.get('FILES', 200000)), os.environ.get('PEERS', 'rsync restic cp').split()
WORK = tempfile.mkdtemp(prefix='cairn-mirror.', dir='/var/tmp')
A, MIB = f'{WORK}/a.mnt', 1 << 20
os.environ.update(CAIRN_DEV_WEB='no', RESTIC_PASSWORD='x', RESTIC_REPOSITORY=f'{WORK}/restic', RESTIC_CACHE_DIR=f'{WORK}/cache')


def run(*words):
    """Returns the output, and the seconds."""
    began = time.monotonic()
    return subprocess.run(words, check=True, capture_output=True, text=True).stdout, time.monotonic() - began


def cairn(site, *words, before=()):
    return run(*before, f'{BUILD}/tools/cairn', *words, '--cluster', f'{WORK}/{site}')


def write(path, size, at=0):
    fd = os.open(path, os.O_WRONLY | os.O_CREAT)
    for done in range(0, size, MIB):
        os.pwrite(fd, os.urandom(min(MIB, size - done)), at + done)
    os.close(fd)


def fill():
    for n in range(FILES // 100):
        os.makedirs(directory := f'{A}/tree/{n // 100}/{n % 100}')
        for name in range(100):
            os.close(os.open(f'{directory}/{name}', os.O_WRONLY | os.O_CREAT))
    write(f'{A}/tree/image', 1024 * MIB)


def mirror():
    ports = set(re.findall(r'127\.0\.0\.1:(\d+)', cairn('a', 'status', '-o', 'json')[0]))
    _, seconds = cairn('b', 'mirror', 'run', '--once', before=('strace', '-ffyy', '-s0', '--seccomp-bpf', '-o', f'{WORK}/trace/t', '-e',
                                                              'read,write,readv,writev,sendmsg,recvmsg,sendto,recvfrom'))
    sends = size = 0
    for entry in os.scandir(f'{WORK}/trace'):
        for call, port, count in re.findall(r'^(\w+)\(\d+<TCP:.*?->[\d.]+:(\d+)\].* = (\d+)$', open(entry).read(), re.M):
            sends += port in ports and call.startswith(('write', 'send'))
            size += int(count) * (port in ports)
        os.remove(entry)
    return f'{sends} sends, {size / 1000:,.0f} kB, {seconds:.1f} s'


def rsync():
    said, seconds = run('rsync', '-aH', '--delete', '--inplace', '--no-whole-file', '--stats', f'{A}/tree/', f'{WORK}/rsync')
    size = sum(int(n.replace(',', '')) for n in re.findall(r'Total bytes \w+: ([\d,]+)', said))
    return f'{size / 1000:,.0f} kB, {seconds:.1f} s'


def restic():
    said, seconds = run('restic', 'backup', '--json', '-q', f'{A}/tree')
    return f'{json.loads(said.splitlines()[-1])["data_added"] / 1000:,.0f} kB, {seconds:.1f} s'


def saves(beside):
    """The times of small saves with fsync, while `beside` runs."""
    times, thread = [], threading.Thread(target=beside)
    thread.start()
    while thread.is_alive():
        began = time.monotonic()
        fd = os.open(f'{A}/saved', os.O_WRONLY | os.O_CREAT)
        os.write(fd, b'x' * 4096)
        os.fsync(fd)
        os.close(fd)
        times.append(1000 * (time.monotonic() - began))
        time.sleep(0.005)
    return f'median {sorted(times)[len(times) // 2]:.1f} ms, longest {max(times):.0f} ms'


try:
    os.mkdir(f'{WORK}/trace')
    for site in 'a', 'b':
        run(f'{BUILD}/tools/cairn', 'dev', 'up', '--dir', f'{WORK}/{site}', '--meta', '1', '--chunk', '1', '--replicas', '1',
            *(['--mount', A] if site == 'a' else []))
    fill()
    cairn('b', 'mirror', 'follow', cairn('a', 'client', 'add', 'b', '--mirror')[0].split("'")[1])
    print(f'{FILES:,} files and 1 GiB; the first copy: {cairn("b", "mirror", "run", "--once")[1]:.1f} s', flush=True)
    tools = [mirror] + [tool for tool in (rsync, restic) if tool.__name__ in PEERS]
    if restic in tools:
        run('restic', 'init')
    for tool in tools[1:]:
        tool()
    for title, change in (('nothing', lambda: None),
                          ('100 files', lambda: [write(f'{A}/tree/0/{n}/0', 2460) for n in range(100)]),
                          ('a directory of 10,000 files is renamed', lambda: os.rename(f'{A}/tree/1', f'{A}/tree/moved')),
                          ('1 MiB in 1 GiB', lambda: write(f'{A}/tree/image', MIB, 500 * MIB))):
        change()
        print(f'| {title} |', ' | '.join(tool() for tool in tools), '|', flush=True)
    print('saves alone:', saves(lambda: time.sleep(5)))
    print('saves during five rounds:', saves(lambda: [cairn('b', 'mirror', 'run', '--once') for _ in range(5)]), flush=True)
    if 'cp' in PEERS:
        run(f'{BUILD}/tools/cairn', 'dev', 'up', '--dir', f'{WORK}/c', '--meta', '1', '--chunk', '1', '--replicas', '1')
        print(f'cairn cp to another cluster: {cairn("c", "cp", "-qr", f"{A}/tree", "cairn:/")[1]:.1f} s')
finally:
    for site in 'a', 'b', 'c':
        subprocess.run([f'{BUILD}/tools/cairn', 'dev', 'down', '--dir', f'{WORK}/{site}'], capture_output=True)
    shutil.rmtree(WORK, ignore_errors=True)
