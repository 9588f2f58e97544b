#!/usr/bin/env python3
"""Rounds of cold starts with spoilt disks, on a cluster of its own (docs/internals/authority.md).

usage: spoilt_disks.py CAIRN DIRECTORY REPLICAS SEED ROUNDS

In each round files are changed and fsynced, everything stops, one copy of each shard is spoilt, and the servers start in
random order. Every fsynced byte must be there, and health must name the spoilt disks and no others.
"""
import collections
import fcntl
import glob
import json
import os
import random
import shutil
import signal
import struct
import subprocess
import sys
import threading
import time

cairn, top, replicas, seed, rounds = sys.argv[1], sys.argv[2], *map(int, sys.argv[3:6])
rng = random.Random(seed)
disk, mount, cluster = f'{top}/disk', f'{top}/mnt', f'{top}/disk/cluster'
servers = [f'c{i}' for i in range(1, replicas + 3)]
env = dict(os.environ, CAIRN_CLUSTER=cluster, CAIRN_DEV=cluster)
STOPS = ['power', 'kill', 'order']
SPOILS = ['older disk', 'removed', 'older shards', 'emptied', 'index']
EXT4_IOC_SHUTDOWN = 0x8004587d
files = {}  # name -> what was fsynced
settled = {}  # name -> inode, of those that no crash can explain away: unchanged through a whole round
spoilt_leftovers = set()  # servers: a copy that a move has left behind is found spoilt only when the shard comes back


def run(*words, check=True):
    done = subprocess.run(words, env=env, capture_output=True, text=True, timeout=150)
    if check and done.returncode:
        raise RuntimeError(f'{" ".join(words)}: {done.stdout}{done.stderr}')
    return done


def wait_for(what, condition, seconds=150):
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            raise RuntimeError(f'not within {seconds} s: {what}\n{run(cairn, "health", check=False).stdout}')
        time.sleep(0.3)


def status():
    return json.loads(run(cairn, 'status', '-o', 'json', check=False).stdout or 'null')


def is_whole():
    s = status()
    return s and s['replicas']['under'] == s['replicas']['unavailable'] == 0 and \
        all(server['state'] == 'up' and server['heard_ms'] is not None for server in s['servers'])


def named():
    return {p['text'].split()[0] for p in (status() or {}).get('problems', []) if p['code'] in ('WENT_BACK', 'DISK_LACKED')}


def change(name, chance):
    """Appends, overwrites or creates, and fsyncs. Until that has returned nothing is promised of the file."""
    old = files.pop(name, None)
    settled.pop(name, None)
    data = chance.randbytes(chance.choice([10, 3000, 9000, 70000, 70000, 1500000] if old is None else [10, 3000, 9000]))
    at = 0 if old is None else chance.choice([len(old), chance.randrange(len(old))])
    fd = os.open(f'{mount}/{name}', os.O_WRONLY | os.O_CREAT | (os.O_TRUNC if old is None else 0))
    try:
        os.pwrite(fd, data, at)
        os.fsync(fd)
        files[name] = (old or b'')[:at] + data + (old or b'')[at + len(data):]
    finally:
        os.close(fd)


def write_on(chance, stop):
    try:
        while not stop.is_set():
            change(f'busy{chance.randrange(10)}', chance)
    except OSError:
        pass  # its mount was killed


def stop_all(how):
    stop = threading.Event()
    writer = threading.Thread(target=write_on, args=(random.Random(rng.random()), stop))
    writer.start()
    time.sleep(rng.random() / 2)
    if how == 'order':
        stop.set()
        writer.join()
        run(cairn, 'dev', 'down')
        return
    pids = [int(open(path).read()) for path in glob.glob(f'{cluster}/*/pid')]
    if how == 'power':  # stopped first: no daemon of a machine that loses power sees its disk fail
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        fd = os.open(disk, os.O_RDONLY)
        fcntl.ioctl(fd, EXT4_IOC_SHUTDOWN, struct.pack('I', 2))
        os.close(fd)
    for pid in pids:
        os.kill(pid, signal.SIGKILL)
    run(cairn, 'dev', 'kill', 'all', 'mount', check=False)  # waits until they are gone
    stop.set()
    writer.join()
    run('umount', '-l', mount, check=False)
    if how == 'power':
        wait_for('the disk is free', lambda: run('umount', disk, check=False).returncode == 0)
        run('mount', '-o', 'loop', f'{top}/disk.img', disk)


def data_of(server):
    return f'{cluster}/{server}/data'


def copy(source, target):
    shutil.rmtree(target, ignore_errors=True)
    run('cp', '-a', '--sparse=always', source, target)


def back_up(generation, with_index=True):
    for server in servers:
        copy(data_of(server), f'{top}/backup{generation % 3}.{server}')
        if not with_index:
            shutil.rmtree(f'{top}/backup{generation % 3}.{server}/index')


def spoil_shard(kind, server, shard, generation):
    """Returns how many settled files have lost their chunk there."""
    directory, older = f'{data_of(server)}/{shard}', f'{top}/backup{generation % 3}.{server}/{shard}'
    before = set(os.listdir(directory))
    if kind == 'older shards' and os.path.isdir(older):
        copy(older, directory)
        hit = before - set(os.listdir(directory))
    else:
        hit = {name for name in sorted(before) if rng.random() < 0.7}
        for name in hit:
            os.truncate(f'{directory}/{name}', 0) if kind == 'emptied' else os.remove(f'{directory}/{name}')
    return sum(int(name.split('.')[0], 16) in settled.values() for name in hit)


def spoil(kind, generation, may_keep_index):
    """Returns the disks that health must name, those that it may name, and whether they have kept their index."""
    if kind == 'older disk':
        victim = rng.choice(servers)
        copy(f'{top}/backup{generation % 3}.{victim}', data_of(victim))
        return {victim}, {victim}, False
    holders, lost = collections.defaultdict(list), collections.Counter()
    for server in servers:
        for directory in sorted(glob.glob(f'{data_of(server)}/{replicas}-*')):
            if os.listdir(directory):
                holders[os.path.basename(directory)].append(server)
    suspects = rng.sample(servers, len(servers) - 1)  # one disk stays as it is, and must not be named
    for shard, of_shard in sorted(holders.items()) if kind != 'index' else []:
        server = rng.choice([server for server in of_shard if server in suspects] or [None])
        if server:
            lost[server] += spoil_shard(kind, server, shard, generation)
            if len(of_shard) > replicas:
                spoilt_leftovers.add(server)
    keeps_index = may_keep_index and kind != 'index' and rng.random() < 0.3
    for server in servers if not keeps_index else []:
        shutil.rmtree(f'{data_of(server)}/index', ignore_errors=True)
    # Some of what was hit may be left over from a move. With its index a disk finds a chunk gone only when that is used.
    return {server for server, count in lost.items() if count >= 8 and not keeps_index}, set(lost), keeps_index


def start_all():
    """Clients ask as soon as the first chunkserver is there."""
    order = rng.sample(servers, len(servers))
    pauses = [rng.choice([0, 0, 0.3, 2]) for _ in order]
    failures = []

    def start_rest():
        try:
            for server, pause in zip(order[1:], pauses):
                time.sleep(pause)
                run(cairn, 'dev', 'start', server)
        except RuntimeError as e:
            failures.append(e)
    run(cairn, 'dev', 'start', 'm1')
    run(cairn, 'dev', 'start', order[0])
    starter = threading.Thread(target=start_rest)
    starter.start()
    if rng.random() < 0.3:
        starter.join()
    run(cairn, 'dev', 'start', 'mount')
    try:
        if rng.random() < 0.7:  # else the walks alone must find it all
            verify()
    finally:
        starter.join()
    if failures:
        raise failures[0]


def verify():
    for name in rng.sample(sorted(files), len(files)):
        with open(f'{mount}/{name}', 'rb') as f:
            if f.read() != files[name]:
                raise RuntimeError(f'{name} (inode {os.fstat(f.fileno()).st_ino:x}) has other bytes than were fsynced')


def begin_drain():
    server = rng.choice(servers)
    run(cairn, 'server', 'drain', server, '--yes', '--accept-degraded', '--bwlimit', '300K')
    time.sleep(rng.random() * 2)
    return server


def end_drain(server):
    for job in status()['jobs']:
        if job['state'] not in ('done', 'cancelled'):
            run(cairn, 'job', 'cancel', job['job'], check=False)
    run(cairn, 'server', 'activate', server)


def work(number):
    for name in rng.sample(sorted(files), min(len(files), 15)):
        change(name, rng)
    for i in range(150 if number < 0 else 15):
        change(f'f{number}.{i}', rng)
    for name in rng.sample(sorted(files), max(0, len(files) - 300)):
        del files[name]
        settled.pop(name, None)
        os.remove(f'{mount}/{name}')


def one_round(number, how, kind, may_keep_index):
    """Returns whether disks may still lack chunks unawares."""
    work(number)
    drained = begin_drain() if rng.random() < 0.3 else None
    stop_all(how)
    print(f'# round {number}: {how}, {kind}{", during a drain" if drained else ""}', flush=True)
    # Before such a round an index may list chunks that are gone. A later round must not bring that hidden fault back.
    back_up(number, with_index=kind != 'index')
    must, may, keeps_index = spoil(kind, number - 2, may_keep_index)
    run('sync', '-f', disk)  # or the next power cut takes the files that were put back: a second fault
    start_all()
    wait_for('all copies are in sync', is_whole)
    wait_for(f'health names {sorted(must)}', lambda: must - {drained} <= named(), 30)
    if drained:
        end_drain(drained)
    run(cairn, 'umount', mount)  # so that the page cache does not answer
    run(cairn, 'dev', 'start', 'mount')
    verify()
    return may, keeps_index


def main():
    os.makedirs(disk), os.makedirs(mount)
    run('truncate', '-s', '6G', f'{top}/disk.img')
    run('mkfs.ext4', '-q', '-m', '0', f'{top}/disk.img')
    run('mount', '-o', 'loop', f'{top}/disk.img', disk)
    up = [cairn, 'dev', 'up', '--mount', mount, '--meta', '1', '--chunk', str(len(servers)), '--replicas', str(replicas)]
    run(*up)  # once more, with fewer shards: each start costs less
    run(cairn, 'dev', 'down')
    run('rm', '-r', *glob.glob(f'{cluster}/[cm][0-9]/data'))
    run('sed', '-i', r'/^\[cluster\]/a shards = 128', f'{cluster}/m1/metaserver.conf')
    for number in (-2, -1):
        run(*up)
        wait_for('all copies are in sync', is_whole)
        run(cairn, 'config', 'set', 'down_out', '10m')
        work(number)
        run(cairn, 'dev', 'down')
        back_up(number)
    run(*up)
    wait_for('all copies are in sync', is_whole)
    guilty, is_unaware, power_cuts = set(), False, 0
    for number in range(rounds):
        inodes = {name: os.stat(f'{mount}/{name}').st_ino for name in files if not name.startswith('busy')}
        before = dict(files)
        settled.update(inodes if number == 0 else {})
        # A second fault before the first was found would be the loss of all copies.
        kind = 'index' if is_unaware else SPOILS[(seed + number) % len(SPOILS)] if number < len(SPOILS) else rng.choice(SPOILS)
        how = rng.choice(STOPS) if number >= 3 else STOPS[(seed + number) % 3]
        power_cuts += how == 'power'
        may, is_unaware = one_round(number, how, kind, number + 1 < rounds)
        settled.update({name: inode for name, inode in inodes.items() if files.get(name) is before[name]})
        guilty |= may | spoilt_leftovers
        if named() - guilty:
            raise RuntimeError(f'health names {sorted(named() - guilty)}, which nothing has happened to')
        for server in named():
            run(cairn, 'target', 'accept', server)
        guilty = guilty if is_unaware else set()
    # The one file that was not synced at a power cut may have reached only the disk that was spoilt. All others were read.
    if status()['replicas']['lost_chunks'] > power_cuts:
        raise RuntimeError('chunks are lost')


try:
    main()
finally:
    run(cairn, 'umount', '--force', mount, check=False)
    run(cairn, 'dev', 'down', check=False)
    for log in glob.glob(f'{cluster}/*/log'):
        os.makedirs(f'{top}/../cluster/{seed}.{log.split("/")[-2]}', exist_ok=True)
        shutil.copy(log, f'{top}/../cluster/{seed}.{log.split("/")[-2]}/log')
    run('umount', '-l', disk, check=False)
