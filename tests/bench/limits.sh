#!/bin/bash
# What the quotas of users and the audit log cost: creates and small saves per second of one user on one mount.
#   tests/lib/own_network.sh tests/bench/limits.sh build/release      (root)
# A "small save" writes 4 KiB under a temporary name, syncs it, and renames it, as an editor does. The settings take turns, and the
# median of ROUNDS= counts. With "full user", another user of the mount is at the limit, and tries again 100 times a second.
set -eu
build=$(realpath "${1:?usage: limits.sh BUILD-DIRECTORY}")
cairn=$build/tools/cairn
work=$(mktemp -d /var/tmp/cairn-limits.XXXXXX)
export CAIRN_DEV=$work/cluster CAIRN_CLUSTER=$work/cluster CAIRN_DEV_WEB=no
trap '"$cairn" dev down > /dev/null && rm -r "$work"' EXIT
chmod 755 "$work" && mkdir "$work/mnt"
"$cairn" dev up --meta 3 --chunk 2 --mount "$work/mnt" > /dev/null
chmod 1777 "$work/mnt"

python3 - "$cairn" "$work/mnt" "${ROUNDS:-5}" << 'P'
import os, statistics, subprocess, sys, time
cairn, mount, rounds = sys.argv[1], sys.argv[2], int(sys.argv[3])
SETTINGS = {'plain': ('quota remove --user default', 'config set audit_size 0'),
            'limits': ('quota set --user default --size 1T --files 100M', 'config set audit_size 0'),
            'full user': ('quota set --user default --size 1T --files 100M', 'config set audit_size 0'),
            'audit log': ('quota remove --user default', 'config set audit_size 256MiB')}

def create(path):
    os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY))

def save(path):
    fd = os.open(path + '.new', os.O_CREAT | os.O_EXCL | os.O_WRONLY)
    os.write(fd, os.urandom(4096))
    os.fsync(fd)
    os.close(fd)
    os.rename(path + '.new', path)

def rate(job, count, directory):
    os.seteuid(1501)
    os.mkdir(directory)
    began = time.monotonic()
    for n in range(count):
        job(f'{directory}/{n}')
    fd = os.open(directory, os.O_RDONLY)
    os.fsync(fd)
    os.close(fd)
    os.seteuid(0)
    return count / (time.monotonic() - began)

RETRY = """
import errno, os, sys, time
os.setuid(1502)
fd = os.open(sys.argv[1], os.O_CREAT | os.O_APPEND | os.O_WRONLY)
while True:
    try:
        os.write(fd, bytes(65536))
    except OSError as e:
        assert e.errno == errno.EDQUOT
        time.sleep(0.01)
"""

def begin_full_user():
    subprocess.run([cairn, *'quota set --user 1502 --size 1M --yes'.split()], check=True, stdout=subprocess.DEVNULL)
    return subprocess.Popen([sys.executable, '-c', RETRY, f'{mount}/full'])

def end_full_user(process):
    assert process.poll() is None
    process.kill()
    process.wait()
    subprocess.run([cairn, *'quota remove --user 1502'.split()], check=True, stdout=subprocess.DEVNULL)

rates = {}
for turn in range(rounds):
    for name, commands in SETTINGS.items():
        for command in commands:
            subprocess.run([cairn, *command.split()], check=True, stdout=subprocess.DEVNULL)
        full_user = begin_full_user() if name == 'full user' else None
        time.sleep(1.5)  # until the mount has heard that the last limit is gone
        for job, count in (create, 20000), (save, 300):
            rates.setdefault((job.__name__, name), []).append(rate(job, count, f'{mount}/{job.__name__} {name} {turn}'))
        if full_user:
            end_full_user(full_user)
for (job, name), its in sorted(rates.items(), key=lambda item: item[0][0]):
    median = statistics.median(its)
    print(f'{job:7} {name:10} {median:8.0f} a second ({min(its):.0f} to {max(its):.0f}), {median / statistics.median(rates[job, "plain"]):4.0%}')
P
