"""Ways to write a file without an fsync of it, and what a power cut may leave (docs/reference/semantics.md, "Compared with ext4").

usage: patterns.py setup|write|judge DIRECTORY
`write` ends with the fsync of another file, which makes ext4 commit its journal, and Cairn its write-behind queue. So Cairn must keep
all that was closed. With LOCAL=1, `judge` expects ext4's results.
"""
import mmap
import os
import subprocess
import sys

action, top = sys.argv[1:]
OLD, NEW = b'old setting\n' * 2048, b'new setting!\n' * 4096
LARGE = NEW * 1400  # two chunks


def mapped(path):
    with open(path, 'w+b') as file:
        file.truncate(len(NEW))
        with mmap.mmap(file.fileno(), 0) as pages:
            pages[:] = NEW


def truncated(path, by_name):
    if by_name:
        os.truncate(path, 0)
    with open(path, 'r+b') as file:
        if not by_name:
            file.truncate(0)
        file.write(NEW)


def large(path):
    with open(path, 'wb') as file:
        file.write(LARGE)


# A command, in which $f has the old contents and `new` the new ones; what ext4 may leave. The first is the whole result.
EITHER, LOSSY = 'new old', 'new old short'
PATTERNS = {
    'sync-of-the-mount': ('rm $f; cat new > $f; sync -f .; sync .', 'new'),
    'redirect': ('cat new > $f', EITHER),
    'builtin': ('echo "$(< new)" > $f', EITHER),
    'two-children': ('{ head -c 5000 new; tail -c +5001 new; } > $f', EITHER),
    'cp-p': ('cp -p new $f', EITHER),
    'ftruncate': (lambda path: truncated(path, False), EITHER),
    'truncate-by-name': (lambda path: truncated(path, True), EITHER),
    'mapped': (mapped, EITHER),
    'large': (large, EITHER),
    'twice': ('echo x > $f; cat new > $f', EITHER),
    'empty-then-append': (': > $f; cat new >> $f', LOSSY),
    'reserved': ('{ fallocate -l $(stat -c %s new) $f; cat new; } > $f', EITHER + ' zeros'),
    'o-dsync': ('dd if=new of=$f conv=notrunc oflag=dsync bs=1M', 'new'),
    'fsync-without-directory': ('rm $f; cat new > $f; sync $f', 'new'),
    'remove-and-create': ('rm $f; cat new > $f', LOSSY),
    'backup-and-create': ('mv $f $f.bak; cat new > $f', LOSSY),
    'rename-to-a-free-name': ('rm $f; cat new > $f.tmp; mv $f.tmp $f', LOSSY),
    'rename-over': ('cat new > $f.tmp; mv $f.tmp $f', EITHER),
    'overwrite': ('dd if=new of=$f conv=notrunc', EITHER + ' mixed'),
    'direct-overwrite': ('dd if=new of=$f conv=notrunc oflag=direct bs=4k', 'new'),
    'append': ('cat new >> $f', 'extended old appended'),
    'shrink-and-grow': ('truncate -s 5 $f; truncate -s 5000 $f', 'cut old'),
}


def result_of(data):
    results = {'old': data == OLD, 'new': data in (NEW, LARGE), 'short': LARGE.startswith(data), 'cut': data == OLD[:5] + bytes(4995),
               'extended': data == OLD + NEW, 'appended': data.startswith(OLD) and NEW.startswith(data[len(OLD):]),
               'zeros': not any(data), 'mixed': all(data[at:at + 4096] in (OLD[at:at + 4096], NEW[at:at + 4096]) for at in range(0, len(data), 4096))}
    return next((name for name, holds in results.items() if holds), 'other bytes')


def put(path, data):
    with open(path, 'wb', buffering=0) as file:
        file.write(data)
        os.fsync(file.fileno())


def is_right(name):
    with open(name, 'rb') as file:
        result = result_of(file.read())
    allowed = PATTERNS[name][1].split()[:None if os.environ.get('LOCAL') else 1]
    print(f'{name}: {result} (allowed: {" ".join(allowed)})')
    return result in allowed


os.chdir(top)
if action == 'setup':
    for each in ('new', *PATTERNS):
        put(each, NEW if each == 'new' else OLD)
elif action == 'write':
    for each, (how, _) in PATTERNS.items():
        if callable(how):
            how(each)
        else:
            subprocess.run(['bash', '-ec', how], env={**os.environ, 'f': each}, stderr=subprocess.DEVNULL, check=True)
    put('another', NEW)
else:
    sys.exit(not all(list(map(is_right, PATTERNS))))
