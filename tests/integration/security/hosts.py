"""A cluster that listens on addresses of the network: metaservers on IPv4, chunkservers on IPv6. Files go through a mount.

Usage: hosts.py BUILD WORK, in a network namespace of its own (t0041-hosts.sh)."""
import hashlib, os, random, subprocess, sys
import cluster

build, work = sys.argv[1:3]
failed = 0


def step(name, good):
    global failed
    failed += not good
    print(f'{"ok" if good else "not ok"} t0041-hosts: {name}', flush=True)


class Cluster(cluster.Cluster):
    def address(self, node):
        return f'10.41.0.{node[1:]}:7001' if node[0] == 'm' else f'[fd41::{node[1:]}]:7101'


nodes = Cluster(build, work, 3, 3, 2)
for node in nodes.metas + nodes.chunks:
    host = nodes.address(node).rpartition(':')[0].strip('[]')
    subprocess.run(['ip', 'addr', 'add', f'{host}/{32 if node[0] == "m" else 128}', 'dev', 'lo'] + (['nodad'] if ':' in host else []), check=True)
nodes.start(*nodes.metas, *nodes.chunks)
step('a mount over the network', nodes.mount('f1'))
data = random.Random(41).randbytes(20 << 20)
with open(f'{work}/f1/file', 'wb') as file:
    file.write(data)
    file.flush()
    os.fsync(file.fileno())
step('all copies are there', cluster.wait_for(60, nodes.all_copies))
with open(f'{work}/f1/file', 'rb') as file:
    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    step('what was written is read', hashlib.sha256(file.read()).digest() == hashlib.sha256(data).digest())
said = nodes.tool('status')
step('the tools find it', said.returncode == 0 and '3/3 servers up' in said.stdout)
os.environ['CAIRN_KEY_FILE'] = f'{work}/other'
with open(os.open(f'{work}/other', os.O_CREAT | os.O_WRONLY, 0o600), 'w') as file:
    file.write('cairn1-server-' + '41' * 16 + '-' + '41' * 32 + '\n')
said = nodes.tool('status')
step('another key does not open it', said.returncode != 0 and "does not accept this host's key" in said.stderr)
step('the mount ends', nodes.unmount('f1'))
step('all end in order', nodes.stop(*nodes.chunks, *nodes.metas) == [])
sys.exit(failed != 0)
