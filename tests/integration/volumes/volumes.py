"""The steps of t0224. K1 to K12 are in docs/internals/hazards.md.  usage: volumes.py TEST-NAME [STEP...]"""
import concurrent.futures, errno, json, os, random, signal, socket, subprocess, sys, threading, time, traceback
from csi import Client, Code, GIB, MIB, access, code_of, insist, unpack
from nodes import ALL, BUILD, CAIRN, EXPORT, Node, cairn, wait_for

a, b = Node('a'), Node('b')


def write(path, data):
    with open(path, 'wb') as out:
        out.write(data)


def read(path):
    with open(path, 'rb') as file:
        return file.read()


def errno_of(function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        return error.errno


def at_once(function, count=100):
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        return list(pool.map(function, range(count)))


def tree(top):
    return {os.path.relpath(f'{at}/{name}', top): read(f'{at}/{name}') for at, _, names in os.walk(top) for name in names}


def filled(name, size=GIB, files=30):
    """A volume with files, which is not published."""
    a.create(name, size)
    for n in range(files):
        os.makedirs(f'{a.mount}/{name}/data/{n % 3}', exist_ok=True)
        write(f'{a.mount}/{name}/data/{n % 3}/{n}', os.urandom(2 * MIB if n == 0 else 3000))
    return tree(f'{a.mount}/{name}/data')


def expect_nothing_left():
    assert os.listdir(EXPORT) == [], os.listdir(EXPORT)
    assert '/k8s/' not in cairn('quota', 'ls') + cairn('snapshot', 'ls')


def stand_in(node, script):
    """Runs in place of `cairn`."""
    path = f'{node.dir}/bin/cairn'
    if script is None:
        return os.remove(path)
    write(path, f'#!/bin/sh\n{script}\n'.encode())
    os.chmod(path, 0o755)


def registers():
    path = f'{a.dir}/plugins_registry/cairn.csi-reg.sock'
    kubelet = Client(path)
    assert kubelet.call('/pluginregistration.Registration/GetInfo') == {
        1: [b'CSIPlugin'], 2: a.call('Identity/GetPluginInfo')[1], 3: [path.encode()], 4: [b'1.0.0']}
    kubelet.call('/pluginregistration.Registration/NotifyRegistrationStatus', {1: 1})
    assert sorted(unpack(unpack(c)[1][0])[1][0] for c in a.call('Controller/ControllerGetCapabilities')[1]) == [1, 5, 7, 9]
    assert os.stat(a.path).st_mode & 0o77 == 0
    code_of(kubelet.call, '/pluginregistration.Registration/NotifyRegistrationStatus', {2: 'no'})
    assert a.process.wait(10) == 1
    a.start()


def k1_the_first_quota_holds_after_a_listing():
    a.create('v', 4 * MIB)
    write(f'{a.mount}/v/data/empty', b'')
    write(f'{b.mount}/first', b'')  # now this mount has inode numbers of its own
    os.remove(f'{b.mount}/first')
    subprocess.run(['ls', '-lR', b.mount], check=True, stdout=subprocess.DEVNULL)
    assert errno_of(write, f'{b.mount}/v/data/large', bytes(5 * MIB)) == errno.EDQUOT
    os.remove(f'{b.mount}/v/data/large')
    assert errno_of(write, f'{b.mount}/v/data/empty', bytes(5 * MIB)) == errno.EDQUOT
    a.delete('v')


def a_volume_is_shared_and_grows_in_use():
    assert a.create('v', 8 * MIB, replicas='3') == b.create('v', 8 * MIB, replicas='3') == ('v', 8 * MIB)
    assert code_of(a.create, 'v', 9 * MIB, replicas='3') == code_of(a.create, 'v', 8 * MIB) == Code.ALREADY_EXISTS
    here, there = a.target('v'), b.target('v')
    for _ in range(2):
        a.publish('v', here)
        b.publish('v', there, read_only=True, flags=['noexec'])
    assert code_of(b.publish, 'v', there) == Code.ALREADY_EXISTS
    assert ~os.statvfs(there).f_flag & (os.ST_RDONLY | os.ST_NOSUID | os.ST_NODEV | os.ST_NOEXEC) == 0
    subprocess.run(['setpriv', '--reuid=1500', 'touch', 'of-a-user'], cwd=here, check=True)
    with open(f'{here}/file', 'wb', buffering=0) as file:
        file.write(bytes(8 * MIB))
        assert errno_of(file.write, bytes(MIB)) == errno.EDQUOT
        assert b.expand('v', 16 * MIB) == b.expand('v', 10 * MIB) == 16 * MIB
        file.write(bytes(MIB))
    assert len(read(f'{there}/file')) == 9 * MIB and a.usage('v', here) == (16 * MIB, 9 * MIB)
    assert os.getxattr(f'{here}/file', 'user.cairn.replicas') == b'3'
    for _ in range(2):
        a.unpublish('v', here)
        b.unpublish('v', there)
        a.delete('v')
    assert not os.path.exists(here)


def the_limits_of_people_stop_no_pod():
    a.create('v')
    cairn('quota', 'set', '--user', 'default', '--size', '4M')
    subprocess.run(['setpriv', '--reuid=1500', 'dd', 'if=/dev/zero', 'of=file', 'bs=1M', 'count=6', 'conv=fsync', 'status=none'],
                   cwd=f'{a.mount}/v/data', check=True)
    lower = 'quota', 'set', '--user', 'default', '--size', '1M', '--dry-run'
    assert 'no longer write' not in cairn(*lower) and 'no longer write' in cairn(*lower, '--export', 'cairn:/k8s')
    cairn('quota', 'remove', '--user', 'default')
    a.delete('v')


def a_class_needs_the_admin():
    assert code_of(a.create, 'v', disks='ssd') == code_of(a.create, 'v', colour='red') == Code.INVALID_ARGUMENT
    expect_nothing_left()
    cairn('mkdir', 'cairn:/k8s/ssd')
    cairn('storage', 'set', 'cairn:/k8s/ssd', '--disks', 'ssd')
    a.create('v', disks='ssd')
    write(f'{a.mount}/v/data/file', b'x')
    assert os.getxattr(f'{EXPORT}/v/data/file', 'user.cairn.disks') == b'ssd' and read(f'{EXPORT}/v/data/file') == b'x'
    assert code_of(a.create, 'ssd') == Code.ALREADY_EXISTS and code_of(a.delete, 'ssd') == Code.FAILED_PRECONDITION
    a.delete('v')
    os.rmdir(f'{EXPORT}/ssd')


def snapshots_restore_without_copying():
    def stored():
        return sum(os.stat(f'{at}/{name}').st_blocks for at, _, names in os.walk(os.environ['D']) if '/c' in at[len(os.environ['D']):]
                   for name in names if errno_of(os.stat, f'{at}/{name}') is None) * 512
    filled('v')
    write(f'{a.mount}/v/data/large', os.urandom(64 * MIB))
    os.link(f'{a.mount}/v/data/large', f'{a.mount}/v/data/link')
    os.chown(f'{a.mount}/v/data/large', 7, 8)
    files = tree(f'{a.mount}/v/data')
    assert a.snapshot('v', 's') == b.snapshot('v', 's') == ('v@s', GIB)
    before = stored()
    b.create('clone', volume='v')
    a.delete('v')
    assert code_of(b.create, 'small', MIB, snapshot='v@s') == Code.OUT_OF_RANGE
    assert code_of(b.snapshot, 'clone', 's') == Code.ALREADY_EXISTS
    b.create('restored', snapshot='v@s')
    assert stored() - before < 32 * MIB
    a.delete_snapshot('v@s')
    for name in 'clone', 'restored':
        large = os.stat(f'{b.mount}/{name}/data/large')
        assert tree(f'{b.mount}/{name}/data') == files and (large.st_uid, large.st_gid, large.st_nlink) == (7, 8, 2)
        b.delete(name)


def k1_k5_a_frozen_node_stops_no_new_volume():
    b.create('busy')
    writer = subprocess.Popen(['sh', '-c', f'exec 3> {b.mount}/busy/data/file; echo x >&3; echo; exec sleep 100'], stdout=subprocess.PIPE)
    writer.stdout.readline()
    b.signal_mount(signal.SIGSTOP)
    assert at_once(lambda n: code_of(a.create, f'v{n}', timeout=10)) == [Code.OK] * 100
    b.signal_mount(signal.SIGCONT)
    writer.kill()
    writer.wait()
    at_once(lambda n: a.publish(f'v{n}', a.target(n)))
    at_once(lambda n: a.unpublish(f'v{n}', a.target(n)))
    at_once(lambda n: a.delete(f'v{n}'))
    a.delete('busy')


def k2_unpublish_waits_and_takes_no_error():
    files = {str(n): os.urandom(100000) for n in range(200)}
    c = Node('c')
    for name in 'v', 'other':
        c.create(name)
        c.publish(name, c.target(name))
    other = os.open(c.target('other'), os.O_RDONLY)
    cairn('dev', 'kill', 'c1', 'c2', 'c3')
    write(f'{c.target("other")}/unsent', b'x')
    os.mkdir(f'{c.target("other")}/lost')  # it waits in the queue for that data, and ends with the session
    cairn('client', 'evict', c.mount, '--yes')
    cairn('dev', 'start', 'all')
    wait_for(lambda: errno_of(write, f'{c.target("v")}/0', b'') is None and 'HEALTH_OK' in cairn('health', check=False))
    for name, data in files.items():
        write(f'{c.target("v")}/{name}', data)
    c.unpublish('v', c.target('v'))
    c.signal_mount(signal.SIGSTOP)
    cairn('client', 'evict', c.mount, '--yes')
    assert tree(f'{EXPORT}/v/data') == files
    c.signal_mount(signal.SIGCONT)
    assert errno_of(os.fsync, other) == errno.EIO
    os.close(other)
    c.end()
    a.delete('v')
    a.delete('other')


def k3_a_pod_cannot_reach_beyond_its_volume():
    files = filled('undone')
    a.publish('undone', a.target('undone'))
    assert subprocess.run([f'{BUILD}/fuse/cairn-mount', '--replace', a.target('undone')], capture_output=True).returncode == 1
    sets_flags = f'import fcntl, os; fcntl.ioctl(os.open("{a.target("undone")}", os.O_RDONLY), 0xca01, 1)'  # of the whole mount
    in_pod = subprocess.run(['unshare', '--pid', '--fork', 'python3', '-c', sets_flags], capture_output=True, text=True)
    assert f'[Errno {errno.ENOTTY}]' in in_pod.stderr
    cairn('trash', 'off', f'{a.mount}/undone/data')
    a.unpublish('undone', a.target('undone'))
    a.delete('undone')
    cairn('trash', 'restore', 'cairn:/k8s/undone')
    cairn('mv', 'cairn:/k8s/undone/deleted', 'cairn:/k8s/undone/data')
    assert tree(f'{EXPORT}/undone/data') == files and a.expand('undone', 0) == GIB
    a.delete('undone')


def k11_a_deleted_volume_comes_back_exactly():
    for has_snapshot in False, True:
        name = f'exact-{has_snapshot}'
        files = filled(name, 8 * MIB)
        for path in '0/3', '1/4':
            os.remove(f'{a.mount}/{name}/data/{path}')
            del files[path]
        os.mkdir(f'{EXPORT}/{name}/new.0')  # an unfinished copy
        if has_snapshot:
            a.snapshot(name, 's')
        stand_in(a, f'case "$1 $5" in rm*/deleted) {CAIRN} rm -rf --cluster "$4" "$5/2"; exit 1;; esac; exec {CAIRN} "$@"')
        assert code_of(a.delete, name) == Code.UNAVAILABLE and sorted(os.listdir(f'{EXPORT}/{name}/deleted')) == ['0', '1']
        stand_in(a, None)
        b.delete(name)
        cairn('trash', 'restore', f'cairn:/k8s/{name}')
        cairn('mv', f'cairn:/k8s/{name}/deleted', f'cairn:/k8s/{name}/data')
        assert os.listdir(f'{EXPORT}/{name}') == ['data'] and tree(f'{EXPORT}/{name}/data') == files and a.expand(name, 0) == 8 * MIB
        a.delete_snapshot(f'{name}@s')
        a.delete(name)


def k12_an_existing_directory_is_used_and_never_deleted():
    def validate(handle):
        return code_of(a.call, 'Controller/ValidateVolumeCapabilities', {1: handle, 3: access()})
    for below in 'proj/data', 'proj/old.1', 'proj/a b/c', 'empty':  # it looks like a volume of the driver
        os.makedirs(f'{EXPORT}/{below}')
    for below in 'data', 'old.1', 'a b/c':
        write(f'{EXPORT}/proj/{below}/file', b'x')
    for name in 'proj', 'empty':
        cairn('quota', 'set', f'cairn:/k8s/{name}', '--size', '8M')
    files = tree(f'{EXPORT}/proj')
    for handle in '/proj', '/proj/a b/c':
        for _ in range(2):
            a.publish(handle, a.target('s'))
        assert validate(handle) == Code.OK and tree(a.target('s')) == tree(EXPORT + handle) != {}
        assert a.usage(handle, a.target('s'))[0] == 8 * MIB and os.statvfs(a.target('s')).f_flag & os.ST_NOSUID
        write(a.target('s/more'), b'y')
        a.unpublish(handle, a.target('s'))
        os.remove(f'{EXPORT}{handle}/more')
        assert code_of(a.expand, handle, GIB) == code_of(a.snapshot, handle, 's') == code_of(a.create, 'x', volume=handle) == Code.INVALID_ARGUMENT
        a.delete(handle)
    for name in 'proj', 'empty':  # the slash was forgotten
        assert code_of(a.delete, name) == Code.FAILED_PRECONDITION
        a.delete_snapshot(f'{name}@s')
    assert code_of(a.create, 'proj') == Code.ALREADY_EXISTS
    assert tree(f'{EXPORT}/proj') == files and sorted(os.listdir(EXPORT)) == ['empty', 'proj']
    a.create('v')
    os.symlink('data', f'{EXPORT}/proj/link')
    for code, handles in (Code.INVALID_ARGUMENT, ['/v', '/v/data']), (Code.NOT_FOUND, [
            '/none', '/proj/link', '/proj/data/file', '/proj/../v/data', '/./v', '//v', '/proj/', '/proj/.snap', '/proj\0', '/' + 'v' * 300]):
        for handle in handles:
            assert code_of(a.publish, handle, a.target('s')) == validate(handle) == code, handle
            a.delete(handle)
    assert os.listdir(f'{EXPORT}/v') == ['data']
    a.delete('v')
    cairn('rm', '-rf', 'cairn:/k8s/proj', 'cairn:/k8s/empty')


def k4_the_driver_dies_at_any_step():
    files = filled('source')
    a.snapshot('source', 'kept')

    def is_whole():
        return not os.path.exists(f'{EXPORT}/v/data') or tree(f'{EXPORT}/v/data') in (files, {})
    steps = [(a.create, 'v', GIB, 'source@kept'), (a.publish, 'v', a.target('v')), (a.unpublish, 'v', a.target('v')), (a.delete, 'v'),
             (a.create, 'v', GIB, None, 'source'), (a.snapshot, 'v', 's'), (a.delete, 'v'), (a.delete_snapshot, 'v@s'),
             (a.create, 'v'), (a.delete, 'v')]
    for function, *arguments in steps:
        delay, code = 0.001, None
        while code != Code.OK:  # each try gets further
            killer = threading.Timer(delay := delay * random.uniform(1.1, 1.6), a.kill)
            killer.start()
            code = code_of(function, *arguments)
            killer.join()
            for s in json.loads(cairn('client', 'ls', '-o', 'json'))['sessions']:  # or a snapshot would wait 30 s for their end
                s['mount'] or cairn('client', 'evict', str(s['session']), '--yes', check=False)
            a.start()
            assert code in (Code.OK, Code.UNAVAILABLE) and is_whole(), (function, code)
        assert function != a.create or os.listdir(f'{EXPORT}/v') == ['data']
    a.delete_snapshot('source@kept')
    a.delete('source')


def k4_k5_a_late_copier_writes_to_no_volume():
    files = filled('source')
    a.snapshot('source', 's')
    stand_in(a, f'[ $1 != cp ] || {{ touch {a.dir}/began; until [ -e {a.dir}/go ]; do sleep 0.05; done; }}; exec {CAIRN} "$@"')
    assert code_of(a.create, 'v', snapshot='source@s', timeout=1) == Code.DEADLINE_EXCEEDED
    wait_for(lambda: os.path.exists(f'{a.dir}/began'))
    assert code_of(a.create, 'v', snapshot='source@s') == code_of(a.delete, 'v') == Code.ABORTED
    assert code_of(b.publish, 'v', b.target('v')) == Code.NOT_FOUND
    b.create('v', snapshot='source@s')
    write(f'{b.mount}/v/data/0/0', b'newer')
    write(f'{a.dir}/go', b'')
    insist(a.create, 'v', snapshot='source@s')
    stand_in(a, None)
    assert os.listdir(f'{EXPORT}/v') == ['data'] and tree(f'{EXPORT}/v/data') == {**files, '0/0': b'newer'}
    a.delete_snapshot('source@s')
    for name in 'source', 'v':
        a.delete(name)


def k5_a_failover_leaks_nothing():
    threading.Timer(0.1, cairn, ('dev', 'kill', 'leader')).start()
    at_once(lambda n: insist(a.create, f'v{n}', timeout=10), 40)
    cairn('dev', 'start', 'all')
    at_once(lambda n: insist(b.delete, f'v{n}'), 40)


def k6_the_mount_is_missing_hangs_or_is_new():
    c = Node('d')
    c.create('v')
    for name in 'stuck', 'old':
        c.publish('v', c.target(name))
    c.signal_mount(signal.SIGSTOP)
    calls = [(c.publish, 'v', c.target('late')), (c.unpublish, 'v', c.target('stuck')), (c.call, 'Identity/Probe', None, 2)]
    assert at_once(lambda n: code_of(*calls[n]), 3) == [Code.UNAVAILABLE, Code.OK, Code.OK]
    c.signal_mount(signal.SIGKILL)
    assert code_of(c.publish, 'v', c.target('late')) == Code.UNAVAILABLE
    subprocess.run(['umount', '-cli', c.mount], check=True)
    os.makedirs(f'{c.mount}/v/data')  # on the node's own disk
    assert code_of(c.publish, 'v', c.target('late')) == Code.UNAVAILABLE and os.listdir(f'{c.dir}/pods') == ['old']
    os.rename(f'{c.mount}/v', f'{c.dir}/v')
    c.mount_anew()
    c.publish('v', c.target('old'))
    write(f'{c.target("old")}/file', b'x')
    c.unpublish('v', c.target('old'))
    assert read(f'{EXPORT}/v/data/file') == b'x'
    write(f'{c.target("file")}', b'x')
    assert code_of(c.unpublish, 'v', f'{c.dir}/pods') == Code.INTERNAL and os.path.exists(c.target('file'))
    c.end()
    a.delete('v')


def k7_a_writer_outlives_the_driver_and_the_mount():
    a.create('v')
    a.publish('v', a.target('v'))
    with open(f'{a.target("v")}/file', 'wb', buffering=0) as file:
        for change in a.kill, a.start, lambda: subprocess.run([f'{BUILD}/fuse/cairn-mount', '--replace', a.mount], check=True, capture_output=True):
            change()
            file.write(b'x')
            os.fsync(file.fileno())
    a.unpublish('v', a.target('v'))
    assert read(f'{EXPORT}/v/data/file') == b'xxx'
    a.delete('v')


def k8_hostile_requests_are_refused():
    files = filled('v')
    for name in '..', '.', '/', 'v/data', 'v/..', '../k8s/v', 'v\0x', '-r', '.snap', 'v@', '@', 'v@../..', 'v' * 5000:
        a.delete(name)
        a.delete_snapshot(name)
        assert code_of(a.publish, name, a.target('x')) == code_of(a.expand, name, GIB) == code_of(a.snapshot, name, 's') == Code.NOT_FOUND
        assert code_of(a.create, 'x', volume=name) == code_of(a.create, 'x', snapshot=name) == Code.NOT_FOUND
        made, _ = a.create(name)
        assert sorted(os.listdir(EXPORT)) == sorted(['v', made])
        a.delete(made)
    assert tree(f'{EXPORT}/v/data') == files
    os.rename(f'{EXPORT}/v/data', f'{EXPORT}/v/deleted')
    os.symlink('/etc', f'{EXPORT}/v/data')
    assert code_of(a.publish, 'v', a.target('x')) == Code.NOT_FOUND and os.listdir(f'{a.dir}/pods') == []
    os.remove(f'{EXPORT}/v/data')
    assert code_of(a.call, 'Controller/CreateVolume', b'\xff\xff') == code_of(a.publish, 'v', 'relative') == Code.INVALID_ARGUMENT
    assert code_of(a.call, 'Controller/CreateVolume', bytes(MIB)) == Code.RESOURCE_EXHAUSTED
    assert code_of(a.call, 'Controller/ListVolumes') == Code.UNIMPLEMENTED
    for start in b'', b'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n':
        with socket.socket(socket.AF_UNIX) as garbage:
            garbage.connect(a.path)
            errno_of(garbage.sendall, start + os.urandom(100000))
    a.delete('v')
    assert b'a-secret' not in read(f'{a.dir}/log')


def k10_only_the_kubelet_mounts_and_only_in_its_directory():
    a.create('v')
    sidecar, outside = Client(a.path), f'{os.path.dirname(a.dir)}/outside'
    os.mkdir(outside)
    os.symlink(outside, a.target('link'))
    assert code_of(sidecar.publish, 'v', a.target('x')) == code_of(sidecar.unpublish, 'v', a.mount) == Code.UNIMPLEMENTED
    assert code_of(sidecar.call, '/pluginregistration.Registration/NotifyRegistrationStatus') == Code.UNIMPLEMENTED
    for target in outside, a.target('link/x'), a.target('../../outside'), a.mount, f'{a.mount}/v/data', a.dir:
        assert code_of(a.publish, 'v', target) == code_of(a.unpublish, 'v', target) == Code.INVALID_ARGUMENT, target
    assert code_of(a.publish, 'v', a.target('link')) != Code.OK
    assert os.listdir(outside) == [] and not os.path.ismount(outside) and os.path.ismount(a.mount)
    os.remove(a.target('link'))
    a.delete('v')


def k9_a_full_volume_fits_and_a_lost_source_leaves_nothing():
    files = filled('full', size := 2 * MIB + 29 * 3000)
    a.snapshot('full', 's')
    a.create('v', size, snapshot='full@s')
    assert tree(f'{EXPORT}/v/data') == files
    a.delete('v')
    stand_in(a, f'[ $1 != cp ] || {sys.executable} {os.path.dirname(__file__)}/csi.py {b.path} delete_snapshot full@s; exec {CAIRN} "$@"')
    assert code_of(insist, a.create, 'v', size, snapshot='full@s') == Code.NOT_FOUND
    stand_in(a, None)
    a.delete('full')


def k9_no_snapshot_lacks_its_data():
    for delay in 0, 0.02, 0.1, 0.3:
        a.create('v')
        a.snapshot('v', 'first')  # the next one must wait for its turn
        deleter = threading.Timer(delay, b.delete, ['v'])
        deleter.start()
        code = code_of(insist, a.snapshot, 'v', 'second')
        deleter.join()
        assert os.path.exists(f'{EXPORT}/v/.snap/csi-second/data') if code == Code.OK else os.listdir(f'{EXPORT}/v/.snap') == ['csi-first']
        for name in 'first', 'second':
            a.delete_snapshot(f'v@{name}')


def the_key_is_confined():
    def refused(*words):
        return 'key' in cairn(*words, cluster=a.dir, check=False)
    a.create('v')
    a.snapshot('v', 'own')
    assert 'reserved' in cairn('snapshot', 'create', 'cairn:/k8s/v', 'csi-operator', check=False)
    cairn('snapshot', 'create', 'cairn:/k8s/v', 'operator')
    a.delete_snapshot('v@operator')
    assert refused('snapshot', 'rm', 'cairn:/v', 'operator', '--yes') and refused('quota', 'set', 'cairn:/', '--size', '1T')
    cairn('snapshot', 'hold', 'cairn:/k8s/v')
    assert code_of(a.delete_snapshot, 'v@own') == Code.PERMISSION_DENIED
    a.create('clone', volume='v')
    a.delete('clone')
    cairn('snapshot', 'hold', 'cairn:/k8s/v', '--off')
    cairn('snapshot', 'rm', 'cairn:/k8s/v', 'csi-clone+', '--yes')
    plain = Node('plain', ('--only', '/k8s'))
    assert code_of(plain.create, 'w') == code_of(plain.delete, 'v') == Code.PERMISSION_DENIED
    plain.end()
    a.delete_snapshot('v@own')
    a.delete('v')
    assert os.listdir(f'{EXPORT}/v/.snap') == ['operator']
    cairn('snapshot', 'rm', 'cairn:/k8s/v', 'operator', '--yes')
    a.delete('v')


def volumes_leave_lanes_to_the_operator():
    for n in range(47):
        os.makedirs(f'{ALL}/lanes/{n}')
        cairn('snapshot', 'schedule', f'{ALL}/lanes/{n}', '--daily', '1')
    for name in 'v', 'w':
        a.create(name)
    a.snapshot('v', 'last')
    assert code_of(a.snapshot, 'w', 'too-many') == code_of(a.create, 'x', volume='w') == Code.FAILED_PRECONDITION
    a.delete_snapshot('v@last')
    for name in 'v', 'w':
        a.delete(name)


STEPS = [registers, k1_the_first_quota_holds_after_a_listing,
         a_volume_is_shared_and_grows_in_use, snapshots_restore_without_copying, k1_k5_a_frozen_node_stops_no_new_volume,
         k2_unpublish_waits_and_takes_no_error, k3_a_pod_cannot_reach_beyond_its_volume, k4_the_driver_dies_at_any_step,
         k4_k5_a_late_copier_writes_to_no_volume, k5_a_failover_leaks_nothing, k6_the_mount_is_missing_hangs_or_is_new,
         k7_a_writer_outlives_the_driver_and_the_mount, k8_hostile_requests_are_refused,
         k9_a_full_volume_fits_and_a_lost_source_leaves_nothing, k9_no_snapshot_lacks_its_data, the_key_is_confined,
         k11_a_deleted_volume_comes_back_exactly, k12_an_existing_directory_is_used_and_never_deleted,
         the_limits_of_people_stop_no_pod, a_class_needs_the_admin, volumes_leave_lanes_to_the_operator]
try:
    for step in [s for s in STEPS if s.__name__.startswith(tuple(sys.argv[2:]) or '')]:
        try:
            step()
            expect_nothing_left()
            print(f'ok {sys.argv[1]}: {step.__name__}', flush=True)
        except Exception:  # the next steps need an empty export
            print(*(f'# {line}' for line in traceback.format_exc().splitlines()), f'not ok {sys.argv[1]}: {step.__name__}', sep='\n')
            sys.exit(1)
finally:
    a.end()
    b.end()
