"""What goes wrong by itself. No fault destroys the last good copy of a block."""
import os, signal, subprocess, time

import chunk_files, journal
from cluster import wait_for
from events import Row
from machines import CHUNK, DISK_BYTES, META, MOUNT, Server, run

ROT_MAX = 60  # chunks at a time


def all_of(server):
    return [(server, part) for part in (META, CHUNK, 'link', *Server.DISKS)]


def daemon(e):
    """The leader more often than the others."""
    if e.chance.random() < 0.3:
        return e.site.leader(), META
    if not e.stage.is_gentle and e.chance.random() < 0.3:
        return e.chance.choice(e.site.clients), MOUNT
    server = e.chance.choice(e.site.servers)
    return server, e.chance.choice(server.programs() + [CHUNK])


def others(e, host):
    return [other for other in e.site.hosts if other is not host]


def kill(e):
    host, program = daemon(e)
    e.claim((host, program))
    e.begin(program, 'of', host, isolates=[host])
    host.end(program)
    e.hold()
    host.start(program)


def crash_mount(e):
    """The kernel is out of memory. A successor goes on with the open files."""
    client = e.chance.choice(e.site.clients)
    e.claim((client, MOUNT))
    e.begin('of', client, isolates=[client])
    old = client.pid(MOUNT)
    client.send(MOUNT, signal.SIGKILL)
    if not wait_for(30, lambda: client.pid(MOUNT) not in (old, None), 0.1):
        journal.finding(f'the mount of {client} has no successor', since=e.begun)


def pause(e):
    stop_for_a_while(e, *daemon(e))


def sleep(e):
    """A laptop's lid is closed, or a virtual machine is moved."""
    stop_for_a_while(e, e.chance.choice(e.site.clients), MOUNT)


def stop_for_a_while(e, host, program):
    e.claim((host, program))
    e.begin(program, 'of', host, isolates=[host])
    host.send(program, signal.SIGSTOP)
    e.hold()
    host.send(program, signal.SIGCONT)


def unplug(e):
    host, _ = daemon(e)
    e.claim((host, 'link'))
    e.begin(host, isolates=[host])
    host.plug(False)
    e.hold()
    host.plug(True)


def deaf(e):
    """A host hears nothing, and still sends. Servers and clients notice it at different times."""
    host = e.site.leader() if e.chance.random() < 0.6 else daemon(e)[0]
    e.claim((host, 'link'))
    e.begin(host, isolates=[host])
    host.ignore(e.site.servers)
    time.sleep(e.chance.uniform(0, 0.6))
    host.ignore(e.site.clients)
    e.hold()
    host.hear_all()


def broken_path(e):
    host, _ = daemon(e)
    senders = e.chance.sample(others(e, host), e.chance.choice([1, 2, 3]))
    e.claim((host, 'link'))
    e.begin(host, 'does not hear', *senders, isolates=[host, *senders])
    host.ignore(senders)
    e.hold()
    host.hear_all()


def lossy_link(e):
    host, percent = e.chance.choice(e.site.hosts), e.chance.choice([2, 10, 30])
    e.claim((host, 'link'))
    e.begin(f'{percent} % at', host, isolates=[host, *e.site.clients])
    host.ignore(others(e, host), percent)
    e.hold()
    host.hear_all()


def partition(e):
    few = e.chance.sample(e.site.hosts, 3)
    rest = [host for host in e.site.hosts if host not in few]
    e.claim(*((host, 'link') for host in e.site.hosts))
    e.begin(*few, isolates=e.site.hosts)
    for host in e.site.hosts:
        host.ignore(rest if host in few else few)
    e.hold()
    for host in e.site.hosts:
        host.hear_all()


def a_disk(e):
    server = e.chance.choice(e.site.servers)
    disk = e.chance.choice(Server.DISKS)
    e.claim((server, disk))
    e.begin(disk, 'of', server)
    e.harm(server)
    return server.place(disk)


def freeze(e):
    place = a_disk(e)
    run('fsfreeze', '--freeze', place)
    e.hold()
    run('fsfreeze', '--unfreeze', place)


def fill(e):
    place = a_disk(e)
    filler = f'{place}/filler'
    subprocess.run(['fallocate', '-l', str(DISK_BYTES), filler], stderr=subprocess.DEVNULL)  # it fails, and keeps what it got
    e.hold()
    run('rm', '-f', filler)
    run('sync', place)  # or a power cut would bring it back


def cut_power_of(e, servers):
    e.harm(*servers)
    for server in servers:
        server.lose_power()
    for server in servers:
        server.switch_off()
    e.hold()
    for server in e.chance.sample(servers, len(servers)):
        server.boot()
        server.start()


def power_cut(e):
    server = e.chance.choice(e.site.servers)
    e.claim(*all_of(server))
    e.begin(server)
    cut_power_of(e, [server])


def blackout(e):
    e.claim(*(part for server in e.site.servers for part in all_of(server)), within_s=20)
    e.begin('of all servers', isolates=e.site.hosts)
    cut_power_of(e, e.site.servers)


def flip_a_bit(e, path, twins):
    """Whether it did. Only in a small chunk that is at rest, and whose other copies are equal."""
    try:
        if time.time() - os.path.getmtime(path) < 6 or not chunk_files.HEADER < os.path.getsize(path) < 2 << 20:
            return False
        chunk = chunk_files.Chunk(path)
        data = chunk.contents()
        if not data or any(chunk_files.Chunk(twin).contents() != data for twin in twins):
            return False
        at = chunk_files.HEADER + e.chance.randrange(len(data))
        with open(path, 'r+b', buffering=0) as file:
            os.pwrite(file.fileno(), bytes([chunk.bytes[at] ^ 4]), at)
        return True
    except (OSError, IndexError):  # it was deleted or truncated meanwhile
        return False


def rot(e):
    """A chunk rots once in its life, so another disk has each block."""
    server = e.chance.choice(e.site.servers)
    e.claim((server, 'disk'), 'rot')
    e.begin('on', server)
    chunks, count = list(chunk_files.everything(e.site.work).items()), 0
    e.chance.shuffle(chunks)
    for (shard, name), places in chunks:
        twins = dict(places)
        path = twins.pop(server.name, None)
        if count < ROT_MAX and path and len(twins) + 1 == chunk_files.copies_of(shard) > 1 and name not in e.stage.rotted and flip_a_bit(e, path, twins.values()):
            e.stage.rotted[name] = server
            journal.note('rots on', server, f'{shard}/{name}')
            count += 1


FAULTS = [
    Row(kill, 4, is_gentle=True),
    Row(pause, 3, is_gentle=True),
    Row(unplug, 2, is_gentle=True),
    Row(sleep, 2),
    Row(crash_mount, 3),
    Row(deaf, 3, is_gentle=True),
    Row(broken_path, is_gentle=True),
    Row(lossy_link),
    Row(partition),
    Row(freeze),
    Row(fill),
    Row(power_cut, 2, is_gentle=True),
    Row(blackout),
    Row(rot, 2),
]
