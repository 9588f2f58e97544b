#!/usr/bin/python3
"""The programs of t0236. Each client has a directory in the share, whose name begins with its protocol.

usage: kernel_clients.py save SIGNALS CLIENT...   in the virtual machine, which has the share at /mnt/CLIENT. It saves files, and prints
                                                  a line for each one that fsync has acknowledged, and for each error. In the directory
                                                  SIGNALS, told-large makes it write a large file by NFS, and told-stop ends it
       kernel_clients.py verify SHARE             compares those lines, on standard input, with the files in the cluster
       kernel_clients.py lock FILE                prints whether another host has locked the file"""
import fcntl
import hashlib
import itertools
import os
import sys
import threading
import time

ANN, PAUSE_S = 1500, 0.3
SIZE = 20000
LARGE_SIZE = 3 << 20  # several WRITE requests, which the client therefore sends as UNSTABLE


def contents(name, size=SIZE):
    return hashlib.shake_128(str(name).encode()).digest(size)


def say(*fields):
    os.write(1, (' '.join(map(str, fields)) + '\n').encode())


def save_file(directory, number):
    with open(f'{directory}/{number}.new', 'wb') as file:
        file.write(contents(number))
        file.flush()
        os.fsync(file.fileno())
    os.rename(f'{directory}/{number}.new', f'{directory}/{number}')


def save_record(fd, number):
    os.pwrite(fd, contents(number), number * SIZE)
    os.fsync(fd)
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
    if os.pread(fd, SIZE, 0) != contents(0):
        raise OSError('the first record has changed')


def save_files(client, stop):
    """An NFS client also keeps one file open and locked, and never opens or locks it again."""
    directory, locked = f'/mnt/{client}/{client}', None
    if client.startswith('nfs'):
        locked = os.open(f'{directory}/locked', os.O_RDWR | os.O_CREAT, 0o644)
        fcntl.lockf(locked, fcntl.LOCK_EX)
    for number in itertools.count():
        try:
            if locked is not None:
                save_record(locked, number)
            save_file(directory, number)
            say(client, 'saved', number)
        except OSError as error:
            say(client, 'error', error)
        if stop.wait(PAUSE_S):
            return


def save_large_file(client, start):
    data = contents('large', LARGE_SIZE)
    try:
        with open(f'/mnt/{client}/{client}/large', 'wb') as file:
            say(client, 'opened', 'large')
            start.wait()
            file.write(data)
            file.flush()
            os.fsync(file.fileno())
        say(client, 'saved', 'large')
    except OSError as error:
        say(client, 'error', error)


def save(signals, *clients):
    os.setgid(ANN)
    os.setuid(ANN)
    events = {'large': threading.Event(), 'stop': threading.Event()}
    for client in clients:
        threading.Thread(target=save_files, args=(client, events['stop'])).start()
        if client.startswith('nfs'):
            threading.Thread(target=save_large_file, args=(client, events['large'])).start()
    for word, event in events.items():
        while not os.path.exists(f'{signals}/told-{word}'):
            time.sleep(0.2)
        event.set()


def has(path, data, offset=0):
    try:
        with open(path, 'rb') as file:
            return os.pread(file.fileno(), len(data), offset) == data
    except FileNotFoundError:
        return False


def verify(share):
    saved = [(fields[0], fields[2]) for line in sys.stdin if line.endswith('\n') and (fields := line.split())[1:2] == ['saved']]
    lost = []
    for client, name in saved:
        if not has(f'{share}/{client}/{name}', contents(name, LARGE_SIZE if name == 'large' else SIZE)):
            lost.append(f'{client}/{name} is lost')
        if client.startswith('nfs') and name != 'large' and not has(f'{share}/{client}/locked', contents(name), int(name) * SIZE):
            lost.append(f'record {name} of {client}/locked is lost')
    print(*lost, f'files saved: {len(saved)}', sep='\n')
    sys.exit(bool(lost) or not saved)


def lock(path):
    with open(path, 'r+b') as file:
        try:
            fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            print('free')
        except (BlockingIOError, PermissionError):
            print('held')


{'save': save, 'verify': verify, 'lock': lock}[sys.argv[1]](*sys.argv[2:])
