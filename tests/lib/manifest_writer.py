"""Writes files on the mount, fsyncs each or has it synced as it is written, then notes name and sha256 in the manifest (fsynced, elsewhere)."""
import hashlib, os, random, sys

mount, manifest, tag = sys.argv[1:4]
rng = random.Random(int(tag))
directory = f'{mount}/w{tag}'
os.makedirs(directory, exist_ok=True)
out = open(manifest, 'a')
number = 0
logs = []  # they stay open for a while, because a close would sync them, too
while True:
    number += 1
    data = rng.randbytes(rng.choice([1, 100, 4096, 5000, 70000, 300000, 2000000]))
    name = f'{directory}/f{number}'
    is_log = number % 2 == 0
    fd = os.open(name, os.O_CREAT | os.O_WRONLY | (os.O_APPEND | os.O_DSYNC if is_log else 0))
    at = 0
    while at < len(data):
        at += os.write(fd, data[at:at + 131072])
    if is_log:
        logs.append(fd)
    else:
        os.fsync(fd)
        os.close(fd)
    if len(logs) > 20:
        os.close(logs.pop(0))
    out.write(f'{name[len(mount):]} {len(data)} {hashlib.sha256(data).hexdigest()}\n')
    out.flush()
    os.fsync(out.fileno())
