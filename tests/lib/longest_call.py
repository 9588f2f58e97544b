#!/usr/bin/env python3
"""usage: longest_call.py DIRECTORY STOP COUNT
Writes, syncs and reads small files in DIRECTORY until the file STOP exists, and keeps the number of calls in the file COUNT.
Fails when a call failed, took LIMIT (8) seconds or longer, or when something else was read than was written."""
import os
import sys
import threading
import time

LIMIT_S = float(os.environ.get('LIMIT', 8))  # this test's bound for one fault; no document promises the figure
directory, stop, count = sys.argv[1:]
lock = threading.Lock()
began = time.monotonic()
calls, problems, slow = 0, [], []


def call(name, function, *arguments):
    global calls
    begin = time.monotonic()
    try:
        return function(*arguments)
    except OSError as error:
        problems.append(f'{name} failed after {time.monotonic() - begin:.1f} s: {error}')
        raise
    finally:
        took = time.monotonic() - begin
        with lock:
            calls += 1
            slow.append((took, f'{name} {took:.1f} s at {begin - began:.0f} s'))
            slow.sort(reverse=True)
            del slow[5:]


def work(number):
    turn = 0
    while not os.path.exists(stop) and not problems:
        turn += 1
        name = f'{directory}/{number}.{turn % 50}'
        data = bytes([turn % 256]) * 65536
        file = call('open', os.open, name, os.O_CREAT | os.O_RDWR)
        call('write', os.pwrite, file, data, 0)
        call('fsync', os.fsync, file)
        os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
        if call('read', os.pread, file, len(data), 0) != data:
            problems.append(f'{name} is not what was written')
        call('close', os.close, file)


threads = [threading.Thread(target=work, args=(number,)) for number in range(3)]
for thread in threads:
    thread.start()
while any(thread.is_alive() for thread in threads):
    with open(count + '.new', 'w') as file:
        file.write(f'{calls}\n')
    os.rename(count + '.new', count)
    time.sleep(0.1)
print(f'{calls} calls, the longest: ' + ', '.join(text for _, text in slow))
for problem in problems:
    print(problem)
sys.exit(1 if problems or slow[0][0] >= LIMIT_S else 0)
