"""What an operator does, as the guide tells it. A command may be refused; what it has begun must end."""
import contextlib, glob, itertools, os, re, signal, subprocess, time

import journal
from cluster import wait_for
from events import PATIENCE_S, REFUSED, Busy, Row
from faults import all_of
from machines import CHUNK, META, MOUNT, TIMED_OUT, join_line, read_text, run
from workloads import DIRECTORIES, QUOTA
from workloads.model import Snapshot

NOT_FOUND, NOTHING_TO_DO = 3, 10              # exit codes
meta_numbers = itertools.count(100, 5)        # `join` and `retire` give the numbers between
snapshot_numbers = itertools.count(1)
COMPARE_S = 10                                # a snapshot that is not compared by then stays, until the next one is removed


def activate(e, server):
    def is_active():
        for job in e.site.jobs() or []:
            if server.name in str(job.get('targets')):
                e.site.admin.cairn('job', 'cancel', job['job'])
        return e.site.admin.cairn('server', 'activate', server).returncode in (0, NOTHING_TO_DO)

    if not wait_for(PATIENCE_S, is_active, 2):
        journal.finding(server, 'cannot be activated', since=e.begun)


def drain(e):
    """The operator changes his mind."""
    server = e.chance.choice(e.site.servers)
    e.claim('drain', (server, 'admin'))
    e.begin(server)
    e.judge(e.site.admin.cairn('server', 'drain', server, '--yes'), e.site.admin, needs_all_hosts=True)
    e.hold()
    activate(e, server)


def drain_fully(e, server):
    """Its metaserver stays a member."""
    e.begin(server, 'by a drain')
    try:
        done = e.site.admin.cairn('server', 'drain', server, '--yes', '--wait', limit_s=90)
        if done.returncode == TIMED_OUT or not e.judge(done, e.site.admin, needs_all_hosts=True):
            raise Busy
        e.claim(*all_of(server), within_s=60)
    except Busy:
        activate(e, server)
        raise


def hand_over(e, server):
    """No fault may restart its chunkserver: once removed, that would exit at once."""
    heir = e.chance.choice([other for other in e.site.servers if other is not server and not other.meta_number])
    e.claim(*all_of(server), (heir, META), (heir, 'system'), (heir, 'admin'), within_s=20)
    e.begin(server, 'from', heir)
    e.harm(server)
    server.running.discard(CHUNK)
    e.see_through('server', 'retire', server, host=heir, good=(0, NOT_FOUND))
    if server.meta_number:
        heir.meta_number = int(re.search(r'^id = (\d+)', read_text(heir.config(META)), re.M)[1])
        heir.running.add(META)
        server.meta_number = None
    e.release((heir, META), (heir, 'system'), (heir, 'admin'))


def retire(e):
    """A server is switched off when a command says that this is safe. It returns with a new disk for chunks."""
    server = e.chance.choice(e.site.servers)
    e.claim('drain', 'members', (server, 'admin'))
    e.chance.choice([drain_fully, hand_over, hand_over])(e, server)
    e.harm(server)
    server.lose_power()
    server.switch_off()
    server.format('disk')
    os.remove(server.config(CHUNK))
    e.hold()
    server.boot()
    if server.meta_number:
        server.start(META)
    else:  # without a leader, `join` would start a former one
        run('rm', '-rf', server.config(META), *glob.glob(f'{server.place("system")}/m[0-9]*'))
        run('sync', '-f', server.place('system'))
    e.insist('server', 'remove', server, good=(0, NOT_FOUND))
    lines = []
    wait_for(PATIENCE_S, lambda: lines.append(join_line(server.cairn('token', is_quiet=True))) or lines[-1], 2)
    e.insist('join', lines[-1], '--disk', '/mnt', host=server)
    server.running.add(CHUNK)


def second_disk(e):
    """It is added, replaced, and removed. The commands start a chunkserver that is down, so no fault may do that too."""
    def line_of(disk):
        return re.search(rf'^(\d+) = .*/{disk}/cairn\n', read_text(server.config(CHUNK)), re.M)

    server = e.chance.choice(e.site.servers)
    e.claim('drain', (server, 'admin'), (server, CHUNK))
    e.begin('of', server)
    for disk in 'added', 'successor':
        server.format(disk)
        server.mount(disk)
    e.see_through('disk', 'add', server.place('added'), host=server)
    e.hold()
    e.see_through('disk', 'replace', f'{server}.{line_of("added")[1]}', server.place('successor'), host=server, good=(0, NOT_FOUND))
    server.unmount('added')
    e.hold()
    line = line_of('successor')
    e.see_through('disk', 'drain', f'{server}.{line[1]}', '--yes', '--wait')
    e.see_through('disk', 'remove', f'{server}.{line[1]}', good=(0, NOT_FOUND))
    with open(server.config(CHUNK), 'w') as file:
        file.write(line.string.replace(line[0], ''))
    server.send(CHUNK, signal.SIGHUP)
    server.unmount('successor')


def replace_metaserver(e):
    """A fourth one is added, and any one is removed."""
    e.claim('members')
    new = e.chance.choice([server for server in e.site.servers if not server.meta_number])
    number = next(number for number in meta_numbers if all(number > server.meta_number for server in e.site.metas()))
    e.claim((new, META), (new, 'system'))
    e.begin(f'm{number} on', new)
    e.harm(new)
    with open(new.config(META), 'w') as file:
        file.write(f'[node]\nid = {number}\ndata = /var/lib/cairn/m{number}\njoin = yes\n[net]\nlisten = {new.address}:7001\n')
    new.start(META)
    wait_for(PATIENCE_S, lambda: f'meta.start id=m{number} ' in read_text(new.log(META)))  # a first start needs room
    new.meta_number = number
    e.release((new, META), (new, 'system'))
    e.insist('meta', 'add', f'{number}={new.address}:7001', '-t', 60)
    e.hold()
    old = e.chance.choice(e.site.metas())
    e.insist('meta', 'remove', f'm{old.meta_number}', '--yes', good=(0, NOT_FOUND))
    time.sleep(10)  # as the guide says: programs learn the new list from it
    e.claim((old, META), within_s=PATIENCE_S)
    old.meta_number = None
    old.end(META, signal.SIGTERM)


def maintenance(e):
    server = e.chance.choice(e.site.servers)
    e.claim((server, 'admin'), (server, CHUNK))
    e.begin(server)
    if e.judge(e.site.admin.cairn('server', 'maintenance', server, '--for', '2m'), e.site.admin, needs_all_hosts=True):
        e.harm(server)
        server.end(CHUNK, signal.SIGTERM)
        e.hold()
        server.start(CHUNK)
    e.insist('server', 'maintenance', server, '--off', good=(0, REFUSED, NOTHING_TO_DO))


def change_key(e):
    """A host that is away is shut out, by design. So no process, link or disk fails meanwhile; jobs run."""
    def is_everybody_there():
        lines = e.site.health()
        return (lines is not None and not any(re.match(r'\w*(_DOWN|LEADER|HANGS)', line) for line in lines) and
                all(client.has_session() for client in e.site.clients))

    e.claim('members', *e.site.daemons(), *((host, 'link') for host in e.site.hosts),
            *((server, disk) for server in e.site.servers for disk in server.DISKS), within_s=20)
    if wait_for(30, is_everybody_there, 1):
        e.begin('of the cluster')
        e.insist('key', 'change', '--yes', host=e.chance.choice(e.site.servers))


def replace_mount(e):
    """The package is upgraded. During a fault the mount may refuse."""
    client = e.chance.choice(e.site.clients)
    e.claim((client, MOUNT))
    e.begin('of', client)
    done = subprocess.run([client.program, '--replace', client.mount], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    journal.note(f'{client}: replace -> {done.returncode}', done.stdout)
    e.judge(done, client, needs_all_hosts=True)


def command(e, *words, host=None, needs_all_hosts=False):
    e.begin(*words)
    done = (host or e.site.admin).cairn(*words)
    e.judge(done, host or e.site.admin, needs_all_hosts)
    return done


def set_replicas(e):
    command(e, 'replicas', 'set', '--yes', e.stage.replicas + e.chance.randrange(2), f'cairn:/{e.chance.choice(DIRECTORIES)}', '-r', needs_all_hosts=True)


def cool(e):
    """2+2 leaves one of the five servers free. Mostly all files that are large enough cool at once, beside their writers."""
    directory = e.chance.choice(['', '', 'clones', 'snapshots'])
    if e.chance.randrange(6) == 0:
        command(e, 'storage', 'warm', f'cairn:/{directory}', '--force')
    else:
        command(e, 'storage', 'set', f'cairn:/{directory}', '--cold', '2+2', '--after', 0, '--force', *['--compress'] * e.chance.randrange(2))


def transfer(e):
    command(e, 'meta', 'transfer', f'm{e.chance.choice(e.site.metas()).meta_number}', needs_all_hosts=True)


def scrub(e):
    command(e, 'scrub', *e.chance.sample(e.site.servers, e.chance.randrange(2)), host=e.chance.choice(e.site.servers), needs_all_hosts=True)


def backup(e):
    server = e.chance.choice(e.site.servers)
    e.claim((server, 'system'))
    command(e, 'meta', 'backup', '/var/lib/cairn/backups', '--keep', 2, host=server)


def set_quota(e):
    command(e, 'quota', 'set', '--yes', 'cairn:/quota', '--size', QUOTA * e.chance.choice([2, 3, 4]) // 4, needs_all_hosts=True)


def is_compared(e, taken):
    return sum(text.split()[0] == taken.name for _, text in journal.lines('COMPARED')) >= e.stage.snapshots.get(taken, 0)


def calm_server(e):
    """A server that has no fault, and gets none until the event ends."""
    for server in e.chance.sample(e.site.servers, len(e.site.servers)):
        with contextlib.suppress(Busy):
            e.claim(*all_of(server))
            return server
    raise Busy


def remove_snapshot(e, directory, name):
    host = calm_server(e) if e.stage.is_gentle else e.chance.choice(e.site.servers)  # a command dies with its own host
    done = host.cairn('snapshot', 'rm', f'cairn:/{directory}', name, '--yes')
    if done.returncode != NOT_FOUND:
        e.judge(done, host)


def snapshot(e):
    """It overlaps the writes of the workloads below it. They must copy on write, and must not notice. Later they compare it with their histories."""
    directory, name = e.chance.choice(['', e.chance.choice(DIRECTORIES)]), f'event-{next(snapshot_numbers)}'
    e.begin(name, f'of /{directory}')
    if not e.judge(e.site.admin.cairn('snapshot', 'create', f'cairn:/{directory}', name), e.site.admin, needs_all_hosts=True):
        remove_snapshot(e, directory, name)
        return
    taken = Snapshot(directory, name, e.begun, time.time())
    judges = [workload for workload in e.stage.workloads if directory in ('', workload.directory) and workload.judge_snapshot]
    e.hold()
    e.stage.snapshots[taken] = len(judges)
    for workload in judges:
        workload.to_compare.put(taken)
    wait_for(COMPARE_S, lambda: is_compared(e, taken), 1)
    for old in list(e.stage.snapshots):
        if is_compared(e, old) and e.stage.snapshots.pop(old, None) is not None:  # the other player may be here, too
            remove_snapshot(e, old.directory, old.name)


def fsck(e):
    done = command(e, 'fsck')
    if done.returncode != 0 and 'finding' in done.stdout:
        journal.finding('fsck:', done.stdout)


ACTIONS = [
    Row(drain, 2, is_gentle=True),
    Row(retire, 2),
    Row(second_disk),
    Row(replace_metaserver, 2),
    Row(maintenance, 2),
    Row(change_key),
    Row(replace_mount, 3, is_gentle=True),
    Row(set_replicas, 3),
    Row(cool, 8),
    Row(transfer, 2),
    Row(scrub),
    Row(backup),
    Row(set_quota),
    Row(snapshot, 3, is_gentle=True),
    Row(fsck),
]
