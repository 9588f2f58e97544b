"""Files of t0069, and what a restore must make of them. usage: restored.py STEP MOUNT WORK [CAIRN]"""
import os, random, re, subprocess, sys

step, mount, work = sys.argv[1:4]
COUNT = int(os.environ.get('FILES', 120))
names = [f'{"one" if i % 4 == 3 else "two"}/f{i}' for i in range(COUNT)]
removed, appended, replaced = names[0:8], names[8:16], names[16:24]
overwritten = names[25:29]
shortened = replaced[:4]  # the others look as if they were copied on write (F7)
moved = [f'{top}/f{i}' for top in ('more', 'back') for i in range(6)]


def content(name, life=0):
    chance = random.Random(f'{name} {life}')
    return chance.randbytes(chance.choice([100, 5000, 70000, 300000]))


def rewritten(name):
    """With other bytes, and mostly the same size."""
    return content(name)[name in shortened:][::-1]


def write(name, data, mode='wb'):
    with open(f'{mount}/{name}', mode) as file:
        file.write(data)
        file.flush()
        os.fsync(file.fileno())


def read(name):
    try:
        with open(f'{mount}/{name}', 'rb') as file:
            return file.read()
    except OSError as error:
        return error


def make():
    for name in names:
        write(name, content(name))
    write('empty', b'')
    write('often', content('often'))
    for name in moved:
        os.makedirs(os.path.dirname(f'{mount}/{name}'), exist_ok=True)
        write(name, content(name))
    with open(f'{mount}/more/sparse', 'wb') as file:
        for offset in (5, 130 << 20):
            os.pwrite(file.fileno(), b'piece', offset)
        file.truncate(200 << 20)


def change():
    for name in removed:
        os.unlink(f'{mount}/{name}')
    for name in appended:
        write(name, content(name, 1), 'ab')
    for name in replaced:
        write(name, rewritten(name))
    write('empty', content('empty', 1), 'ab')
    write('later', content('later'))
    write('more/f0', b'before the move', 'ab')
    for count, top in (('1', 'more'), ('1', 'back'), ('2', 'back'), ('3', 'more')):
        subprocess.run([sys.argv[4], 'replicas', 'set', '--yes', '-r', '--wait', count, f'{mount}/{top}'], check=True, capture_output=True)
    write('more/f1', b'after it', 'ab')


def overwrite():
    for name in overwritten:
        write(name, rewritten(name), 'r+b')
    with open(f'{mount}/often', 'r+b') as file:  # this reaches the generation of a move
        for _ in range(1023):
            file.truncate(0)
    write('often', rewritten('often'), 'r+b')


def newer_are_listed():
    with open(f'{work}/restore.out', encoding='utf-8') as file:
        command = re.search('list them: (find MOUNT .*)', file.read())[1].replace('MOUNT', '.').split()
    listed = {name[2:] for name in subprocess.run(command, cwd=mount, check=True, capture_output=True, text=True).stdout.split()}
    listed &= {*names, *moved, 'often'} - {*appended, *shortened}  # those were written in the backup's own second
    assert listed == {*overwritten, *replaced[4:], *moved, 'often'}, listed
    for name in overwritten + replaced[4:] + ['often']:
        assert read(name) == rewritten(name), name


def of_first_backup():
    for name in set(names) - set(removed) - set(replaced) - set(overwritten):
        assert read(name) == content(name), name
    for name in moved:
        assert read(name) == content(name), name
        assert os.getxattr(f'{mount}/{name}', 'user.cairn.replicas') == (b'3' if 'more' in name else b'2'), name
    assert read('more/sparse') == b'\0' * 5 + b'piece' + bytes((130 << 20) - 10) + b'piece' + bytes((70 << 20) - 5)
    assert not os.path.exists(f'{mount}/later')
    for name in removed + shortened:
        assert isinstance(read(name), OSError), name


def of_second_backup():
    for name in set(names) - set(removed):
        wanted = rewritten(name) if name in replaced + overwritten else content(name) + (content(name, 1) if name in appended else b'')
        assert read(name) == wanted, name
    assert read('later') == content('later')


def damage_is_listed():
    everything = [os.path.join(at, name)[len(mount) + 1:] for at, _, files in os.walk(mount) for name in files]
    unreadable = {name for name in everything if isinstance(read(name), OSError)}
    said = subprocess.run([sys.argv[4], 'damage', 'ls', '-0'], capture_output=True, text=True)
    listed = {name.lstrip('/') for name in said.stdout.split('\0') if name}
    assert unreadable and listed == unreadable and said.returncode == 1, (listed ^ unreadable, said)


def grow():
    """The disks have what the lost history appended."""
    for name, old in [(name, content(name)) for name in appended + moved[:2]] + [('empty', b'')]:
        with open(f'{mount}/{name}', 'r+b') as file:
            os.pwrite(file.fileno(), b'end', len(old) + 400000)
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert read(name) == old + bytes(400000) + b'end', name


globals()[step]()
