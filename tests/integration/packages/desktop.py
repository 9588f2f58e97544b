#!/usr/bin/python3
"""The clients of t0220. They run on pc, which has the share at SHARE.

usage: desktop.py smb|nfs ADDRESS       saves files forever, and logs each one that the gateway has acknowledged
       desktop.py back FAULT TAKEOVER   prints the seconds from the time FAULT until each protocol worked on its present connection.
                                        It fails until both have saved a file after the time TAKEOVER
       desktop.py verify                compares the logs with the cluster, and tests the NFS client's lock
       desktop.py idle ADDRESS          waits on a connection, and prints the time at which it ends
       desktop.py late HOST ADDRESS DIR sends changes to one gateway: see late()"""
import fcntl
import hashlib
import itertools
import multiprocessing
import os
import socket
import sys
import time

import nfs41
from samba import NTSTATUSError, credentials
from samba.samba3 import libsmb_samba_internal, param

SHARE, LOGS = '/mnt/cairn/gateway/shared', '/var/tmp'
SIZE, PAUSE_S = 20000, 0.2
READ_WRITE, OPEN_IF = 0x12019f, 3


def contents(number):
    return hashlib.shake_128(str(number).encode()).digest(SIZE)


def log(protocol, *fields):
    with open(f'{LOGS}/{protocol}.log', 'a') as file:
        print(*fields, file=file)


def saved(protocol):
    """(number, connection, time) of each file."""
    with open(f'{LOGS}/{protocol}.log') as file:
        return [(int(f[1]), int(f[2]), float(f[3])) for line in file if line.endswith('\n') and (f := line.split())[0] == 'saved']


def smb_connect(address):
    socket.create_connection((address, 445), 1).close()  # libsmb would back off
    settings, user = param.get_context(), credentials.Credentials()
    settings.load('/dev/null')
    user.guess(settings)
    user.set_username('ann')
    user.set_password('secret')
    connection = libsmb_samba_internal.Conn(address, 'shared', settings, user)
    connection.settimeout(60000)  # as in Windows
    return connection


def smb(address):
    numbers = itertools.count()
    for connection_number in itertools.count():
        try:
            connection = smb_connect(address)
            for number in numbers:
                file = connection.create(f'smb\\{number}', DesiredAccess=READ_WRITE, CreateDisposition=OPEN_IF)
                connection.write(file, contents(number), 0)
                connection.close(file)
                log('smb', 'saved', number, connection_number, time.time())
                time.sleep(PAUSE_S)
        except (OSError, NTSTATUSError) as error:
            log('smb', 'error', time.time(), error)
            time.sleep(PAUSE_S)


def patiently(call, *arguments):
    while True:
        try:
            return call(*arguments)
        except nfs41.Status as status:
            if status.args[0] not in (nfs41.GRACE, nfs41.DELAY):
                raise
            time.sleep(PAUSE_S)


class NfsUser:
    """Keeps one file open and locked. It looks up its handles only once."""

    def __init__(self, client):
        client.end_reclaim()
        self.directory = client.find('shared/nfs')
        self.locked = patiently(client.create, self.directory, 'locked')
        client.lock(self.locked, False)
        self.ids, self.verifiers = [client.id], {}

    def recover(self, client):
        if client.id in self.ids[:-1]:
            raise ConnectionError('this is a former gateway')
        if client.id != self.ids[-1]:
            self.locked = client.reclaim(self.locked[0])
            client.lock(self.locked, True)
            self.ids.append(client.id)
            log('nfs', 'reclaimed', time.time())
        client.end_reclaim()

    def save(self, client, number):
        """A record in the locked file, and a new file that is renamed. NFS promises the new name without a COMMIT."""
        verifier = patiently(client.write, self.locked, number * SIZE, contents(number), nfs41.UNSTABLE)
        if client.commit(self.locked) != verifier or self.verifiers.setdefault(verifier, client.id) != client.id:
            log('nfs', 'broken', 'the write verifier does not identify one run of the server')
        file = patiently(client.create, self.directory, f'{number}.new')
        client.write(file, 0, contents(number), nfs41.FILE_SYNC)
        client.close(file)
        client.rename(self.directory, f'{number}.new', str(number))


def nfs(address):
    numbers, user = itertools.count(), None
    for connection_number in itertools.count():
        try:
            client = nfs41.Client(address, 'desktop')
            user = user or NfsUser(client)
            user.recover(client)
            for number in numbers:
                user.save(client, number)
                log('nfs', 'saved', number, connection_number, time.time())
                time.sleep(PAUSE_S)
        except (OSError, nfs41.Status) as error:
            is_broken = isinstance(error, nfs41.Status) and error.args[0] not in (nfs41.IO, nfs41.DELAY)
            log('nfs', 'broken' if is_broken else 'error', time.time(), repr(error))
            time.sleep(PAUSE_S)


def back(fault, takeover):
    for protocol in 'smb', 'nfs':
        files = saved(protocol)
        if not files or files[-1][2] < float(takeover):
            sys.exit(f'{protocol} does not work yet')
        print(f'{min(at for _, connection, at in files if connection == files[-1][1]) - float(fault):.1f}', end=' ')


def read(path):
    try:
        with open(path, 'rb') as file:
            return file.read()
    except FileNotFoundError:
        return None


def verify():
    numbers = {protocol: [number for number, _, _ in saved(protocol)] for protocol in ('smb', 'nfs')}
    wrong = [f'{p}/{n} is lost' for p in numbers for n in numbers[p] if read(f'{SHARE}/{p}/{n}') != contents(n)]
    with open(f'{SHARE}/nfs/locked', 'r+b') as file:
        wrong += [f'record {n} is lost' for n in numbers['nfs'] if os.pread(file.fileno(), SIZE, n * SIZE) != contents(n)]
        try:
            fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, 1)
            wrong.append('the NFS client has lost its lock')
        except (BlockingIOError, PermissionError):
            pass
    with open(f'{LOGS}/nfs.log') as file:
        wrong += [line.strip() for line in file if line.startswith('broken')]
    print(*wrong, f'files saved: {len(numbers["smb"])} by SMB, {len(numbers["nfs"])} by NFS', sep='\n')
    sys.exit(bool(wrong))


def idle(address):
    connection = socket.create_connection((address, 445), 60)
    print(connection.getsockname()[1], flush=True)
    try:
        connection.recv(1)
    except ConnectionResetError:
        pass
    print(time.time())


def prepare_smb(host, directory, change):
    connection = smb_connect(host)
    if change == 'write':
        file = connection.create(f'{directory}\\smb-write', DesiredAccess=READ_WRITE, CreateDisposition=OPEN_IF)
        return lambda: (connection.write(file, b'late', 0), connection.close(file))
    return {'mkdir': lambda: connection.mkdir(f'{directory}\\smb-mkdir'),
            'truncate': lambda: connection.savefile(f'{directory}\\smb-truncate', b''),
            'remove': lambda: connection.unlink(f'{directory}\\smb-remove')}[change]


def prepare_nfs(host, directory, change):
    client = nfs41.Client(host, f'{directory}-{change}')
    client.end_reclaim()
    handle = client.find(f'shared/{directory}')
    if change == 'write':
        file = patiently(client.create, handle, 'nfs-write')
        return lambda: (client.write(file, 0, b'late', nfs41.FILE_SYNC), client.close(file))
    return {'mkdir': lambda: client.mkdir(handle, 'nfs-mkdir'),
            'rename': lambda: client.rename(handle, 'nfs-rename', 'nfs-renamed'),
            'remove': lambda: client.remove(handle, 'nfs-remove')}[change]


def change_late(prepare, host, directory, change, barrier):
    send = prepare(host, directory, change)
    barrier.wait()
    barrier.wait()
    try:
        send()
        result = 'done'
    except (nfs41.Status, NTSTATUSError) as error:
        result = f'status {error.args[0]:#x}'
    except OSError:
        result = 'disconnected'
    os.write(1, f'{prepare.__name__[-3:]} {change}: {result}\n'.encode())


def late(host, address, directory):
    """Eight clients connect to the gateway's own address, and "ready" is printed. After a line on standard input each sends one change.
    After a second line the NFS clients unmount at `address`, so that no grace period waits for them. Each prints its result."""
    nfs_changes, barrier = ('write', 'mkdir', 'rename', 'remove'), multiprocessing.Barrier(9)
    for prepare, changes in (prepare_smb, ('write', 'mkdir', 'truncate', 'remove')), (prepare_nfs, nfs_changes):
        for change in changes:
            multiprocessing.Process(target=change_late, args=(prepare, host, directory, change, barrier)).start()
    barrier.wait(60)
    print('ready', flush=True)
    input()
    barrier.wait()
    input()
    for change in nfs_changes:
        client = nfs41.Client(address, f'{directory}-{change}')
        client.end_reclaim()
        client.unmount()


{'smb': smb, 'nfs': nfs, 'back': back, 'verify': verify, 'idle': idle, 'late': late}[sys.argv[1]](*sys.argv[2:])
