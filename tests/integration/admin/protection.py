"""protection.py CAIRN MOUNT STANDBY WORK: the steps of t0244-protection.sh."""
import errno
import glob
import json
import os
import re
import shutil
import subprocess
import sys
import time

program, mount, standby, work = sys.argv[1:]
SLOWNESS = int(os.environ.get('slowness', 1))
FILES = 30  # in each place, so that some are on any pair of the three servers
EXPORT = '/projects/vm'
PLACES = ['/home', '/projects', '/projects/film', EXPORT, '/archive', '/mixed', '/scratch']


def cairn(*words, check=True):
    done = subprocess.run([program, *words], capture_output=True, text=True, check=False)
    assert not check or done.returncode == 0, done
    return done


def ok(name):
    print(f'ok t0244-protection: {name}', flush=True)


def wait_for(condition):
    end = time.monotonic() + 60 * SLOWNESS
    while not condition():
        assert time.monotonic() < end, cairn('protection').stdout
        time.sleep(0.2)


def report():
    return {row['path']: row for row in json.loads(cairn('protection', '-o', 'json').stdout)['directories']}


def fill(place, count=FILES):
    os.makedirs(mount + place, exist_ok=True)
    for n in range(count):
        with open(f'{mount}{place}/f{n}', 'wb') as f:
            f.write(os.urandom(5000 + len(place)))
    subprocess.run(['sync', mount + place, *glob.glob(f'{mount}{place}/f[0-9]*')], check=True)


def files_of(path):
    """The files of a row, with their contents."""
    found = {}
    for directory, below, names in os.walk(mount + path):
        below[:] = [name for name in below if path != '/' and f'{directory}/{name}' != mount + EXPORT]
        for name in names:
            with open(os.path.join(directory, name), 'rb') as f:
                found[f.name[len(mount):]] = f.read()
    return found


def holds(pattern, data):
    for path in glob.glob(pattern):
        with open(path, 'rb') as f:
            if f.read() == data:
                return True
    return False


def is_in_snapshot(file, data, root=mount):
    """Of any directory above it. Those of the mirror are gone after its next round."""
    cuts = [at for at, c in enumerate(file) if c == '/']
    return any(holds(f'{root}{file[:at]}/.snap/[!m]*{file[at:]}', data) for at in cuts)


def is_at_standby(file, data):
    return is_in_snapshot(file, data, f'{work}/received')


def is_in_backup(file, data):
    return holds(f'{work}/backup{file}', data)


def check_copies(kind, has, begun):
    """A cell promises all files, some, or none. `begun` is a time before the copies were made."""
    promised = {}
    for path, row in report().items():
        cell, files = row[kind], files_of(path)
        found = sum(has(file, data) for file, data in files.items())
        is_partial = cell['remark'] in ('only subdirectories', 'may be incomplete')
        promised[path] = 'none' if cell['state'] == 'none' else 'some' if is_partial else 'all'
        assert promised[path] == ('none' if found == 0 else 'all' if found == len(files) else 'some'), (kind, row, found)
        assert cell['state'] != 'current' or promised[path] == 'all', row
        assert cell['age_ms'] is None or cell['age_ms'] <= (time.time() - begun + 1) * 1000, row
    ok(f'{kind}: {promised}')
    return set(promised.values())


def make_directories():
    for path, replicas in ('/home', 3), ('/mixed', 3), ('/scratch', 1), ('/projects', 2), ('/archive', 2):
        os.mkdir(mount + path)
        os.setxattr(mount + path, 'user.cairn.replicas', str(replicas).encode())
    cairn('client', 'add', 'vm', '--only', EXPORT)
    for place in PLACES:
        fill(place)
    fill('/scratch/moved')
    os.rename(f'{mount}/scratch/moved', f'{mount}/mixed/moved')  # these files keep their one replica
    fill('', 1)
    cairn('storage', 'set', 'cairn:/archive', '--cold', '2+1', '--after', '0', '--wait')


def sizes():
    rows = report()
    assert list(rows) == ['/', '/archive', '/home', '/mixed', '/projects', EXPORT, '/scratch'], rows
    for path, row in rows.items():
        files = files_of(path)
        assert (row['files'], row['bytes']) == (len(files), sum(map(len, files.values()))), row
    ok('each file counts in one row')


def snapshots():
    begun = time.time()
    cairn('snapshot', 'schedule', 'cairn:/home', '--daily', '7')
    cairn('snapshot', 'create', 'cairn:/projects/film', 'cut')
    wait_for(lambda: report()['/home']['snapshot']['state'] == 'current')
    assert check_copies('snapshot', is_in_snapshot, begun) == {'all', 'some', 'none'}
    cairn('snapshot', 'create', 'cairn:/', 'root')  # it has neither the export, nor a later directory
    fill('/later', 1)
    check_copies('snapshot', is_in_snapshot, begun)
    assert [path for path, row in report().items() if row['snapshot']['state'] == 'current'] == ['/home']
    ok('only a schedule keeps a snapshot current')


def run_round():
    wait_for(lambda: cairn('mirror', 'run', '--once', '-C', standby, check=False).returncode == 0)


def mirror():
    begun = time.time()
    line = re.search(r"follow '([^']*)'", cairn('client', 'add', 'site-b', '--mirror').stdout)[1]
    cairn('mirror', 'follow', line, '--only', '/home', '--only', '/projects/film', '-C', standby)
    assert check_copies('mirror', is_at_standby, begun) == {'none'}
    run_round()
    assert check_copies('mirror', is_at_standby, begun) == {'all', 'some', 'none'}
    cairn('mirror', 'follow', '--only', '/', '--adopt', '--yes', '-C', standby)
    run_round()
    fill('/newest', 1)
    assert check_copies('mirror', is_at_standby, begun) == {'all', 'none'}


def offsite():
    begun = time.time()
    assert check_copies('offsite', is_in_backup, begun) == {'none'}
    shutil.copytree(mount, f'{work}/backup', ignore=shutil.ignore_patterns('scratch', 'moved'))
    cairn('offsite', 'done', '--except', '/scratch/', '--except', 'cairn:/mixed/moved')
    assert check_copies('offsite', is_in_backup, begun) == {'all', 'some', 'none'}
    for old, new in ('/scratch', '/results'), ('/mixed/moved', '/home/moved'), ('/mixed', '/other'):
        os.rename(mount + old, mount + new)
        subprocess.run(['sync', mount], check=True)
        cell = report()['/' + new.split('/')[1]]['offsite']
        assert cell['state'] == ('none' if old == '/scratch' else 'limited'), (new, cell)
        os.rename(mount + new, mount + old)
        subprocess.run(['sync', mount], check=True)
        assert report()['/archive']['offsite']['state'] == 'current'
    ok('a rename does not make an excluded directory look backed up')
    fill('/scratch/big', 1)
    cairn('offsite', 'done', '--except', '/scratch')
    fill('/new', 1)
    os.rename(f'{mount}/scratch/big', f'{mount}/big')
    subprocess.run(['sync', mount], check=True)
    states = {path: row['offsite']['state'] for path, row in report().items()}
    assert [states[path] for path in ('/new', '/big', '/home', EXPORT)] == ['limited', 'limited', 'current', 'current'], states
    for path in '/new', '/big':
        shutil.rmtree(mount + path)
    ok('a directory that has arrived after the backup is not current')
    fill('/home/cache', 1)
    cairn('offsite', 'done', '--except', '/home/cache')
    shutil.rmtree(f'{mount}/home/cache')
    subprocess.run(['sync', mount], check=True)
    assert report()['/archive']['offsite']['state'] == 'current'
    ok('its removal casts no doubt on the others')
    for exceptions in ['*.iso'], ['/renamed-meanwhile'], ['/scratch/' + 'x' * 200] * 6:
        cairn('offsite', 'done', *[word for path in exceptions for word in ('--except', path)])
        assert all(row['offsite']['state'] == 'limited' for row in report().values()), exceptions
    ok('a pattern, a missing path or too long a list may leave out files of any directory')


def quotas():
    cairn('quota', 'set', 'cairn:/home', '--size', '1M')
    cairn('quota', 'set', 'cairn:/projects', '--size', '2M')
    for path, row in report().items():
        for size in 512 << 10, 1536 << 10, 3 << 20:
            with open(f'{mount}{path}/grown', 'wb') as f:
                try:
                    f.truncate(size)
                    fits = True
                except OSError as error:
                    assert error.errno == errno.EDQUOT
                    fits = False
                f.truncate(0)
            assert fits == (row['quota'] is None or size < row['quota']['bytes_max']), (row, size)
        os.remove(f'{mount}{path}/grown')
    ok('the quotas refuse what they say')


def table():
    text = cairn('protection').stdout
    for pattern in (r'^/scratch .* no failure .*\(no schedule\) .*\(may be incomplete\)', r'^/mixed .* 0 to 2 disks or servers',
                    r'^/projects/vm \(export\) .* NONE .* 2\.0 MiB \(shared\)', r'^Not fully protected by a mirror: 1 of 9 directories', '^In a range'):
        assert re.search(pattern, text, re.M), (pattern, text)
    ok('the table says the same')


def failures():
    """Only /mixed has files that do not follow its policy."""
    rows = {path: row['survives'] for path, row in report().items() if row['files'] >= FILES}
    wanted = {path: files_of(path) for path in rows}
    for down, server in enumerate(('c1', 'c2'), 1):
        cairn('dev', 'kill', server)
        readers = []
        for path, survives in rows.items():
            assert survives['at_least'] == {'disks': 0, 'servers': 0}, survives
            assert survives['by_policy']['disks'] == survives['by_policy']['servers'], survives
            moved = [file for file in wanted[path] if '/moved/' in file]
            for files, figure in ([file for file in wanted[path] if file not in moved], 'by_policy'), (moved, 'at_least'):
                if files:
                    readers.append((survives[figure]['servers'] >= down, path, files, subprocess.Popen(
                        [program, 'cat', *(f'cairn:{file}' for file in files)], stdout=open(f'{work}/read{len(readers)}', 'wb'),
                        stderr=subprocess.DEVNULL)))
        for is_promised, _, _, reader in readers:
            if is_promised:
                reader.wait(60 * SLOWNESS)
        time.sleep(1)  # the others would have ended by now, but they wait for their servers
        for n, (is_promised, path, files, reader) in enumerate(readers):
            reader.kill()
            reader.wait()
            assert holds(f'{work}/read{n}', b''.join(wanted[path][file] for file in files)) == is_promised, (down, path, rows[path])
        ok(f'with {down} of 3 servers down, just the promised files can be read')
    wait_for(lambda: report()['/archive']['survives']['text'] == 'partly unavailable')
    assert report()['/home']['survives']['by_policy'] == {'disks': 0, 'servers': 0}
    ok('the figures fall with the servers')


def one_layout():
    fill('/plain', 1)
    wait_for(lambda: report()['/plain']['survives']['text'] == '1 disk or server')
    shutil.rmtree(f'{mount}/plain')
    at_standby = json.loads(cairn('protection', '-o', 'json', '-C', standby).stdout)
    assert [row['survives']['text'] for row in at_standby['directories']] == ['no failure'], at_standby
    ok('there is no range while all files have one layout')


for step in one_layout, make_directories, sizes, snapshots, mirror, offsite, quotas, table, failures:
    step()
