"""What an operator does, as docs/guide/operations.md tells it. A command may be refused; what it has begun must end."""
import itertools, os, re, signal, subprocess, time

import journal
from cluster import wait_for
from events import PATIENCE_S, Busy, Row
from faults import all_of
from machines import CHUNK, META, MOUNT, join_line, read_text
from workloads import DIRECTORIES, QUOTA

NOT_FOUND, REFUSED, NOTHING_TO_DO = 3, 7, 10  # exit codes
meta_numbers = itertools.count(100)           # above those that `cairn join` gives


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
    e.site.admin.cairn('server', 'drain', server, '--yes')
    e.hold()
    activate(e, server)


def retire(e):
    """A server is switched off when its drain says that this is safe. It returns with a new disk for chunks."""
    server = e.chance.choice(e.site.servers)
    e.claim('drain', 'members', (server, 'admin'))
    e.begin(server)
    try:
        if e.site.admin.cairn('server', 'drain', server, '--yes', '--wait', limit_s=90).returncode != 0:
            raise Busy
        e.claim(*all_of(server), within_s=60)
    except Busy:
        activate(e, server)
        return
    server.lose_power()
    server.switch_off()
    server.format('disk')
    os.remove(f'{server.directory}/config/chunkserver.conf')
    e.hold()
    server.boot()
    if server.meta_number:
        server.start(META)
    e.insist('server', 'remove', server, good=(0, NOT_FOUND))
    lines = []
    wait_for(PATIENCE_S, lambda: lines.append(join_line(server.cairn('token', is_quiet=True))) or lines[-1], 2)
    e.insist('join', lines[-1], '--disk', '/mnt', host=server)
    server.running.add(CHUNK)


def replace_metaserver(e):
    """A fourth one is added, and any one is removed."""
    e.claim('members')
    new, number = e.chance.choice([server for server in e.site.servers if not server.meta_number]), next(meta_numbers)
    e.claim((new, META), (new, 'system'))
    e.begin(f'm{number} on', new)
    with open(f'{new.directory}/config/metaserver.conf', 'w') as file:
        file.write(f'[node]\nid = {number}\ndata = /var/lib/cairn/m{number}\njoin = yes\n[net]\nlisten = {new.address}:7001\n')
    new.start(META)
    wait_for(PATIENCE_S, lambda: f'meta.start id=m{number} ' in read_text(new.log(META)))  # a first start needs room
    new.meta_number = number
    e.release((new, META), (new, 'system'))
    e.insist('meta', 'add', f'{number}={new.address}:7001', '-t', 60)
    e.hold()
    old = e.chance.choice(e.site.metas())
    e.insist('meta', 'remove', f'm{old.meta_number}', good=(0, NOT_FOUND))
    time.sleep(10)  # as the guide says: programs learn the new list from it
    e.claim((old, META), within_s=PATIENCE_S)
    old.meta_number = None
    old.end(META, signal.SIGTERM)


def maintenance(e):
    server = e.chance.choice(e.site.servers)
    e.claim((server, 'admin'), (server, CHUNK))
    e.begin(server)
    if e.site.admin.cairn('server', 'maintenance', server, '--for', '2m').returncode == 0:
        server.end(CHUNK, signal.SIGTERM)
        e.hold()
        server.start(CHUNK)
    e.insist('server', 'maintenance', server, '--end', good=(0, REFUSED, NOTHING_TO_DO))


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
    done = subprocess.run([client.program, '--replace', client.mount], capture_output=True, text=True)
    journal.note(f'{client}: replace -> {done.returncode}', done.stderr)


def command(e, *words, host=None):
    e.begin(*words)
    return (host or e.site.admin).cairn(*words)


def set_replicas(e):
    command(e, 'replicas', 'set', e.stage.replicas + e.chance.randrange(2), f'cairn:/{e.chance.choice(DIRECTORIES)}', '-r')


def transfer(e):
    command(e, 'meta', 'transfer', f'm{e.chance.choice(e.site.metas()).meta_number}')


def scrub(e):
    command(e, 'scrub', *e.chance.sample(e.site.servers, e.chance.randrange(2)), host=e.chance.choice(e.site.servers))


def backup(e):
    server = e.chance.choice(e.site.servers)
    e.claim((server, 'system'))
    command(e, 'meta', 'backup', '/var/lib/cairn/backups', '--keep', 2, host=server)


def set_quota(e):
    command(e, 'quota', 'set', 'cairn:/quota', '--size', QUOTA * e.chance.choice([2, 3, 4]) // 4)


def fsck(e):
    done = command(e, 'fsck')
    if done.returncode != 0 and 'finding' in done.stdout:
        journal.finding('fsck:', done.stdout)


ACTIONS = [
    Row(drain, 2, is_gentle=True),
    Row(retire, 2),
    Row(replace_metaserver, 2),
    Row(maintenance, 2),
    Row(change_key),
    Row(replace_mount, 3, is_gentle=True),
    Row(set_replicas, 3),
    Row(transfer, 2),
    Row(scrub),
    Row(backup),
    Row(set_quota),
    Row(fsck),
]
