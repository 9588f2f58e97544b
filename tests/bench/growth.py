#!/usr/bin/env python3
"""What many shards and many disks cost (docs/internals/benchmarks.md). Prints; never fails on a time.

usage: growth.py BUILD [PART...]
  shards  4 disks and 3,000 small files, with 1,024 and with 16,384 shards: a restart, a full restart, a drain
  disks   SERVERS servers of 16 empty disks, and MOUNTS mounts: the bytes that the leader sends
  loops   two disks in one chunkserver, and in two: the rate of reads from the page cache of the disks
environment: SERVERS=32 MOUNTS=300 SHARDS='1024 16384'"""
import contextlib, glob, json, os, re, shutil, subprocess, sys, tempfile, time

BUILD = os.path.abspath(sys.argv[1]) if len(sys.argv) > 1 else sys.exit(__doc__)
SERVERS, MOUNTS = int(os.environ.get('SERVERS', 32)), int(os.environ.get('MOUNTS', 300))


def cairn(*words, check=True):
    done = subprocess.run([f'{BUILD}/tools/cairn', *map(str, words)], capture_output=True, text=True)
    if check and done.returncode != 0:
        sys.exit(f'cairn {words}: {done.stdout}{done.stderr}')
    return done


def seconds_until_whole(begun):
    while cairn('health', check=False).returncode != 0:
        time.sleep(0.3)
    return time.monotonic() - begun


def leader():
    return next(one for one in json.loads(cairn('meta', 'ls', '-o', 'json').stdout)['members'] if one.get('role') == 'leader')


@contextlib.contextmanager
def cluster(shards, *options):
    """The number of shards is fixed at the first start, so that start is made twice."""
    work = tempfile.mkdtemp(dir='/var/tmp', prefix='cairn-growth.')
    os.environ['CAIRN_CLUSTER'] = os.environ['CAIRN_DEV'] = top = f'{work}/cluster'
    try:
        cairn('dev', 'up', *options, check=False)
        cairn('dev', 'down')
        for data in glob.glob(f'{top}/[cm][0-9]*/data'):
            shutil.rmtree(data)
        for conf in glob.glob(f'{top}/m[0-9]*/metaserver.conf'):
            subprocess.run(['sed', '-i', rf'/^\[cluster\]/a shards = {shards}', conf], check=True)
        cairn('dev', 'up', check=False)
        cairn('config', 'set', 'down_out', '10m')
        seconds_until_whole(0)
        yield work
    finally:
        for point in glob.glob(f'{work}/mnt*'):
            cairn('umount', '--force', point, check=False)
        cairn('dev', 'kill', 'all', check=False)
        shutil.rmtree(work, ignore_errors=True)


def restart(server):
    cairn('dev', 'kill', server)
    while cairn('health', check=False).returncode == 0:
        time.sleep(0.3)
    begun = time.monotonic()
    cairn('dev', 'start', server)
    return seconds_until_whole(begun)


def shards():
    for count in os.environ.get('SHARDS', '1024 16384').split():
        with cluster(count) as work:
            os.mkdir(f'{work}/tree')
            for i in range(3000):
                with open(f'{work}/tree/f{i}', 'w') as file:
                    file.write(f'{i}\n')
            cairn('cp', '-r', f'{work}/tree', 'cairn:/')
            before = leader()['applied_index']
            took = restart('c2')
            print(f'{count} shards: a restart takes {took:.1f} s and {leader()["applied_index"] - before} log entries', flush=True)
            cairn('dev', 'kill', 'all')
            begun = time.monotonic()
            cairn('dev', 'start', 'all')
            print(f'{count} shards: a full restart takes {seconds_until_whole(begun):.1f} s', flush=True)
            begun = time.monotonic()
            cairn('server', 'drain', 'c1', '--wait', '--yes')
            print(f'{count} shards: a drain takes {time.monotonic() - begun:.1f} s', flush=True)
            cairn('cp', '-r', 'cairn:/tree', f'{work}/back')
            subprocess.run(['diff', '-r', f'{work}/tree', f'{work}/back'], check=True)


def bytes_sent(port):
    """By peer, for the connections that are open now."""
    text = subprocess.check_output(['ss', '-Htin', 'state', 'established', f'sport = :{port}'], text=True)
    return {peer: int(sent) for peer, sent in re.findall(r'(\S+) *\n.*?bytes_sent:(\d+)', text)}


def megabytes_during(action):
    first = leader()
    port = first['address'].rsplit(':', 1)[1]
    before, begun = bytes_sent(port), time.monotonic()
    action()
    after, took = bytes_sent(port), time.monotonic() - begun
    if leader()['term'] != first['term']:
        print('the leader has changed: the next figure is too low')
    return sum(sent - before.get(peer, 0) for peer, sent in after.items()) / 1e6, took


def run_tools():
    tools = []
    for _ in range(50):
        tools.append(subprocess.Popen([f'{BUILD}/tools/cairn', 'ls', 'cairn:/'], stdout=subprocess.DEVNULL))
        time.sleep(0.2)
    assert all(tool.wait() == 0 for tool in tools)


def disks():
    with cluster(16384, '--chunk', SERVERS, '--targets', 16) as work:
        for i in range(MOUNTS):
            os.mkdir(f'{work}/mnt{i}')
            cairn('mount', f'{work}/cluster', f'{work}/mnt{i}')
        cairn('balance', '--wait', check=False)
        print(f'{SERVERS * 16} disks, {MOUNTS} mounts; the leader sends')
        for name, action in (('when idle', lambda: time.sleep(10)), ('with 5 tools a second', run_tools)):
            sent, took = megabytes_during(action)
            print(f'  {name}: {sent / took:.2f} MB/s', flush=True)
        sent, took = megabytes_during(lambda: restart('c2'))
        print(f'  for the restart of one server: {sent:.0f} MB in {took:.0f} s')


def loops():
    """Two chunkservers are the most that one event loop for each disk could give."""
    for servers in (1, 2):
        with cluster(1024, '--meta', 1, '--replicas', 1, '--chunk', servers, '--targets', 3 - servers) as work:
            with open(f'{work}/f', 'wb') as file:
                file.write(os.urandom(1 << 20) * 1024)
            cairn('cp', f'{work}/f', 'cairn:/f')
            begun = time.monotonic()
            readers = [subprocess.Popen([f'{BUILD}/tools/cairn', 'cat', 'cairn:/f'], stdout=subprocess.DEVNULL) for _ in range(4)]
            assert all(reader.wait() == 0 for reader in readers)
            print(f'two disks on {servers} event loops: {4096 / (time.monotonic() - begun):.0f} MiB/s', flush=True)


for part in sys.argv[2:] or ('shards', 'disks', 'loops'):
    {'shards': shards, 'disks': disks, 'loops': loops}[part]()
