#!/bin/bash
# P1: appends land behind what is there, also while the directory is listed and when another mount has appended; who
# opens a file reads what the other mount has closed, also after a rename over it, and beside others who open it; and
# what one mount has truncated away does not come back when another one makes the file longer. Set-id bits go with a write;
# what is removed can be looked at as long as it is open. A mount ends while somebody appends.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0031-appends
cluster_up --chunk 2
mkdir "$work/other"
"$cairn" mount "$D" "$work/other" > "$work/other.out" 2>&1
trap 'finish_code=$?; "$cairn" umount --force "$work/other" > /dev/null 2>&1; (exit $finish_code); finish' EXIT
cat > "$work/shared.py" <<'P'
import ctypes, fcntl, mmap, os, signal, subprocess, sys, time
A, B = sys.argv[1:]
libc = ctypes.CDLL(None, use_errno=True)

def append(path, data):
    fd = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
    os.write(fd, data); os.close(fd)

def listed():
    """Two processes list the directory with attributes, one appends."""
    listers = [subprocess.Popen([sys.executable, '-c', f'import os\nwhile True: [e.stat() for e in os.scandir({A!r})]'])
               for _ in range(2)]
    count, end = 0, time.time() + 5
    try:
        with open(f'{A}/held', 'ab', buffering=0) as held:
            while time.time() < end or count < 100:
                append(f'{A}/log', b'%07d\n' % count); held.write(b'%07d\n' % count); count += 1
    finally:
        for p in listers: p.kill()
    wanted = b''.join(b'%07d\n' % n for n in range(count))
    return all(open(f'{M}/{name}', 'rb').read() == wanted for M in (A, B) for name in ('log', 'held'))

def small_listing():
    """A batch of names is kept while the kernel takes it in small pieces."""
    os.mkdir(f'{A}/d')
    for n in range(200): append(f'{A}/d/f{n:03}', b'first')
    fd = os.open(f'{A}/d', os.O_RDONLY); space = ctypes.create_string_buffer(2048)
    libc.syscall(217, fd, space, 2048) # getdents64
    for n in range(200): append(f'{A}/d/f{n:03}', b'second')
    while libc.syscall(217, fd, space, 2048) > 0: pass
    for n in range(200): append(f'{A}/d/f{n:03}', b'third')
    os.close(fd)
    return all(open(f'{A}/d/f{n:03}').read() == 'firstsecondthird' for n in range(200))

def in_turn():
    for n in range(100):
        os.path.exists(f'{B}/turns'); append(f'{A}/turns', b'a%05d\n' % n); append(f'{B}/turns', b'b%05d\n' % n)
    return open(f'{A}/turns').read() == ''.join(f'a{n:05}\nb{n:05}\n' for n in range(100))

def at_once(count, work):
    """So many processes do it at the same time; True when all say so."""
    children = []
    for n in range(count):
        child = os.fork()
        if child == 0:
            try: os._exit(0 if work(n) else 1)
            except OSError: os._exit(2)
        children.append(child)
    return all([os.waitpid(child, 0)[1] == 0 for child in children])

def two_at_once():
    """Both open what the other mount has closed a moment ago: to append, and to read."""
    for n in range(150):
        append(f'{B}/both', b'b%05d\n' % n)
        if not at_once(2, lambda who: append(f'{A}/both', b'%d%05d\n' % (who, n)) or True): return False
    good = sorted(open(f'{B}/both', 'rb').read().split()) == sorted(b'%c%05d' % (who, n) for who in b'b01' for n in range(150))
    for n in range(150):
        text = b'%05d' % n * 200
        with open(f'{B}/page', 'wb' if n % 2 else 'r+b' if n else 'wb') as f: f.write(text)
        good = good and at_once(2, lambda who: open(f'{A}/page', 'rb').read() == text)
    return good

def replaced():
    """As editors save: the other mount has looked at the old one a moment ago."""
    for n in range(30):
        with open(f'{A}/new', 'w') as f: f.write(str(n))
        os.rename(f'{A}/new', f'{A}/config')
        if open(f'{B}/config').read() != str(n): return False
        time.sleep(0.02)
    return True

def replaced_while_read():
    """Another process here has the old one open; which can also be opened again where it has no name."""
    append(f'{A}/settings', b'old')
    with open(f'{B}/settings') as held:
        append(f'{A}/new', b'new'); os.rename(f'{A}/new', f'{A}/settings')
        if open(f'{B}/settings').read() != 'new': return False
        return all(open(f'/proc/self/fd/{held.fileno()}').read() == 'old' for _ in range(3))

def read_on():
    """What was read ahead ended where the file did."""
    start, more = os.urandom(300100), os.urandom(5000)
    append(f'{A}/grows', start)
    with open(f'{B}/grows', 'rb', buffering=0) as f:
        data = f.read(65536)
        append(f'{A}/grows', more)
        while part := f.read(65536): data += part
    return data == start + more

def longer_after_a_cut():
    for name, grow in {'ftruncate': lambda fd: os.ftruncate(fd, 50000),
                       'fallocate': lambda fd: os.posix_fallocate(fd, 0, 50000),
                       'pwrite': lambda fd: os.pwrite(fd, b'\0', 49999)}.items():
        append(f'{A}/{name}', b'0123456789'); fd = os.open(f'{A}/{name}', os.O_RDWR)
        with open(f'{B}/{name}', 'r+b') as f: f.write(b'S' * 100000)
        os.truncate(f'{B}/{name}', 10)
        grow(fd); os.close(fd)
        for M in (A, B):
            if open(f'{M}/{name}', 'rb').read() != b'S' * 10 + bytes(49990): return False
    return True

def other_name():
    """It is truncated under a name that was absent a moment ago, with writes under way under another."""
    append(f'{B}/x', b''); fd = os.open(f'{B}/x', os.O_WRONLY); os.path.exists(f'{B}/y'); os.write(fd, b'old' * 10)
    os.link(f'{A}/x', f'{A}/y')
    with open(f'{B}/y', 'wb') as f: f.write(b'new')
    os.close(fd)
    return open(f'{A}/x', 'rb').read() == b'new'

def direct():
    """The kernel sends each as several requests at once; closes beside them have the file flushed."""
    space = mmap.mmap(-1, 4 << 20)
    fd, wanted = os.open(f'{A}/direct', os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_DIRECT, 0o644), b''
    closer = subprocess.Popen([sys.executable, '-c', f'import os\nwhile True: os.close(os.open({A!r} + "/direct", os.O_RDWR))'])
    try:
        for n in range(12):
            space[:] = b''.join(bytes([1 + 4 * n + i]) * (1 << 20) for i in range(4))
            wanted += space[:os.write(fd, space)]
    finally: closer.kill()
    os.close(fd)
    return open(f'{A}/direct', 'rb').read() == wanted

def mapped():
    """By a descriptor that appends, since Linux 6.6; another one here reads what comes behind."""
    if [int(n) for n in os.uname().release.split('.')[:2]] < [6, 6]: return True
    with open(f'{A}/counters', 'a+b', 0) as f, open(f'{A}/counters', 'rb', 0) as reader:
        f.write(b'0' * 5000); reader.read()
        with mmap.mmap(f.fileno(), 5000) as page: page[4100:4104] = b'1234'
        f.write(b'end')
        good = reader.read() == b'end' and os.pread(f.fileno(), 9, 4099) == b'012340000'
    return good and open(f'{B}/counters', 'rb').read() == b'0' * 4100 + b'1234' + b'0' * 896 + b'end'

def appends_later():
    """O_APPEND is set by fcntl, and the other mount has moved the end."""
    for size in 10, 9000:
        log = os.open(f'{A}/later{size}', os.O_RDWR | os.O_CREAT); os.write(log, b'a' * 5000)
        fcntl.fcntl(log, fcntl.F_SETFL, os.O_APPEND)
        append(f'{B}/later{size}', b'b' * 6000); os.write(log, b'c' * size); os.close(log)
        if open(f'{B}/later{size}', 'rb').read() != b'a' * 5000 + b'b' * 6000 + b'c' * size: return False
    return True

def cut_while_open():
    for size in 10, 0:
        append(f'{A}/held{size}', b'S' * 100000); fd = os.open(f'{A}/held{size}', os.O_WRONLY | os.O_APPEND)
        os.truncate(f'{B}/held{size}', size)
        os.write(fd, b'new'); os.close(fd)
        if open(f'{B}/held{size}', 'rb').read() != b'S' * size + b'new': return False
    return True

def set_id():
    path = f'{A}/tool'; append(path, b'x'); os.chmod(path, 0o777)
    fd = os.open(path, os.O_WRONLY)
    os.chmod(path, 0o4777)
    child = os.fork()
    if child == 0:
        os.setuid(1000); os.write(fd, b'y'); os._exit(0)
    os.waitpid(child, 0); os.close(fd)
    return os.stat(path).st_mode & 0o7777 == 0o777

def open_and_removed():
    os.mkfifo(f'{A}/q'); os.mkdir(f'{A}/gone')
    pipe, directory = os.open(f'{A}/q', os.O_RDWR), os.open(f'{A}/gone', os.O_RDONLY)
    os.unlink(f'{A}/q'); os.rmdir(f'{A}/gone'); time.sleep(1.3)
    return os.fstat(pipe).st_nlink == 0 and os.fstat(directory).st_nlink == 0 and os.write(pipe, b'hi') == 2

def ends_while_written():
    """The kernel waits for a page that is held by an append which nobody reads any more."""
    append(f'{B}/last', b'0' * 100)
    writer = subprocess.Popen([sys.executable, '-c', f'''
import os
fd = os.open({B!r} + "/last", os.O_WRONLY | os.O_APPEND)
while True: os.write(fd, b"line")'''], stderr=subprocess.DEVNULL)
    time.sleep(0.3); append(f'{A}/last', b'B' * 5000); time.sleep(1.5)
    pid = int(subprocess.run(['pgrep', '-f', f'cairn-mount.*{B}'], capture_output=True, text=True).stdout)
    os.kill(pid, signal.SIGTERM); end = time.time() + 20
    while os.path.exists(f'/proc/{pid}') and time.time() < end: time.sleep(0.05)
    writer.kill()
    return time.time() < end

tests = [listed, small_listing, in_turn, two_at_once, replaced, replaced_while_read, read_on, longer_after_a_cut,
         other_name, direct, mapped, appends_later, cut_while_open, set_id, open_and_removed, ends_while_written]
for test in tests:
    try: good = test()
    except OSError as e: good = False; print(f'# {e}')
    print(f'{"ok" if good else "not ok"} t0031-appends: {test.__name__}', flush=True)
P
timeout 300 python3 "$work/shared.py" "$M" "$work/other" | tee "$work/said"
grep -q '^not ok' "$work/said" && failed_steps=$((failed_steps + 1))
cluster_down
