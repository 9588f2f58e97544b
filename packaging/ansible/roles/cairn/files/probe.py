"""Prints the state of Cairn on this host as one line of JSON, and changes nothing.

The argument is a JSON object that says what the inventory wants of the host. "problems" lists what
prevents that. Of the key, only its kind and the cluster ID are printed, which are not secret.
"""
import glob
import json
import os
import re
import socket
import subprocess
import sys

PACKAGES = ['cairn-tools', 'cairn-server', 'cairn-client', 'cairn-csi']


def read(path):
    try:
        with open(path, encoding='utf-8', errors='replace') as file:
            return file.read()
    except FileNotFoundError:
        return ''


def output(*command):
    try:
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=60, check=False).stdout.strip()
    except (FileNotFoundError, subprocess.TimeoutExpired):
        return ''


def package_status(name):
    return output('dpkg-query', '-W', '-f=${db:Status-Status}', name)


def is_enabled(unit):
    return output('systemctl', 'is-enabled', unit) == 'enabled'


def has_leader():
    try:
        return json.loads(output('cairn', 'meta', 'ls', '-o', 'json'))['leader'] is not None
    except ValueError:
        return False


def data_directory(disk):
    return os.path.realpath(f'{disk}/cairn')


def has_data(disk):
    return os.path.exists(f'{disk}/cairn/label')


def disk_problems(disks, in_use):
    devices = {}
    for disk in disks:
        if not os.path.isabs(disk) or not os.path.isdir(disk):
            yield f'the disk directory {disk} does not exist. Mount the disk there, or correct cairn_disks.'
        elif has_data(disk):
            devices[os.stat(disk).st_dev] = disk
        elif not os.path.ismount(os.path.realpath(disk)) or os.stat(disk).st_dev == os.stat('/').st_dev:
            yield f'no disk is mounted at {disk}. Mount the disk, also in /etc/fstab.'
        elif data_directory(disk) in in_use:
            yield f'{disk} belongs to the cluster, but has no data. For a new disk, run `cairn disk replace`.'
        elif os.stat(disk).st_dev in devices:
            yield f'{disk} is on the same file system as {devices[os.stat(disk).st_dev]}. List each disk once.'
        else:
            devices[os.stat(disk).st_dev] = disk


def server_problems(wanted, key_kind, in_use):
    if key_kind == 'client':
        yield 'this host has the key of a client. To make it a server, unmount Cairn and delete /etc/cairn/key.'
    if wanted['metadata_only'] and wanted['disks']:
        yield 'cairn_metadata_only is set, so cairn_disks must be empty.'
    if not wanted['metadata_only'] and not wanted['disks']:
        yield 'cairn_disks is empty. List the mount points of the disks, or set cairn_metadata_only.'
    yield from disk_problems(wanted['disks'], in_use)


def file_systems(table, place):
    """The types of the file systems that this table has at the mount point."""
    rows = (line.split() for line in read(table).splitlines() if not line.lstrip().startswith('#'))
    return {row[2] for row in rows if len(row) > 2 and os.path.normpath(row[1]) == place}


def client_problems(place):
    if not re.fullmatch(r'(/[^\s/]+)+', place):
        yield f'cairn_mount_point is "{place}". Give an absolute path without spaces or a final slash.'
    for table in '/etc/fstab', '/proc/mounts':
        for other in file_systems(table, place) - {'cairn', 'fuse.cairn', 'autofs'}:
            yield f'{table} has a file system of type {other} at {place}. Choose another cairn_mount_point.'


def main():
    wanted = json.loads(sys.argv[1])
    key = re.match(r'cairn1-(server|client)-([0-9a-f]{32})-', read('/etc/cairn/key'))
    key_kind, cluster = key.groups() if key else ('', '')
    meta, chunk = read('/etc/cairn/metaserver.conf'), read('/etc/cairn/chunkserver.conf')
    name = re.search(r'^\s*name\s*=\s*(\S+)', chunk, re.M)
    # A join that fails leaves the service disabled, so the next run repeats the join.
    if wanted['metadata_only']:
        is_joined = 'metadata_only = yes' in meta and is_enabled('cairn-metaserver')
    else:
        is_joined = bool(chunk) and is_enabled('cairn-chunkserver')
    is_joined = is_joined and key_kind == 'server'
    paths = re.findall(r'^(?:data|\d+)\s*=\s*(/[^;\n]*)', chunk, re.M) if is_joined else []
    in_use = {os.path.realpath(path.strip()) for path in paths}

    problems = list(server_problems(wanted, key_kind, in_use)) if wanted['is_server'] else []
    problems += client_problems(wanted['mount_point']) if wanted['is_client'] else []
    if not key and os.path.exists('/etc/cairn/key'):
        problems.append('/etc/cairn/key is not a valid key. Restore the file, or move it away.')
    if not os.path.isdir('/run/systemd/system') or not os.path.exists('/usr/bin/apt-get'):
        problems.append('the role needs Debian with systemd.')
    status = {package: package_status(package) for package in PACKAGES}
    print(json.dumps({
        'name': name[1] if name else socket.gethostname().split('.')[0],
        'problems': [f'{wanted["host"]}: {problem}' for problem in problems],
        'installed': [package for package in PACKAGES if status[package] == 'installed'],
        # These include a package whose installation was interrupted.
        'present': [package for package in PACKAGES if status[package] not in ('', 'not-installed', 'config-files')],
        'key': key_kind,
        'cluster': cluster,
        'is_joined': is_joined,
        'is_founder': 'join = no' in meta,
        'metadata_only': wanted['metadata_only'],
        'has_autofs': os.path.exists('/dev/autofs'),
        'has_leader': key_kind == 'server' and has_leader(),
        'has_data': any(map(has_data, wanted['disks'])) or bool(
            glob.glob('/var/lib/cairn/m[0-9]*') or glob.glob('/var/lib/cairn/*/label')),
        'new_disks': [disk for disk in wanted['disks'] if data_directory(disk) not in in_use],
        'is_mounted': 'fuse.cairn' in file_systems('/proc/mounts', os.path.realpath(wanted['mount_point'])),
    }))


main()
