#!/usr/bin/python3
"""What the calls of cairn-csi take (docs/internals/benchmarks.md). Prints; never fails on a time. Needs root and python3-grpcio.

usage: tests/lib/own_network.sh unshare --mount volumes.py BUILD
environment: GIB=10, the size of the volume that is restored"""
import concurrent.futures, os, shutil, sys, tempfile, time

work = tempfile.mkdtemp(prefix='cairn-volumes.', dir='/var/tmp')
os.environ.update(build=os.path.abspath(sys.argv[1]), work=work, D=f'{work}/cluster', M=work, CAIRN_DEV_WEB='no')
sys.dont_write_bytecode = True
sys.path.append(f'{os.path.dirname(__file__)}/../integration/volumes')
from nodes import Node, cairn

SIZE = int(os.environ.get('GIB', 10))


def timed(title, function, count=1):
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        list(pool.map(function, range(count)))
    print(f'| {title} | {time.monotonic() - began:.1f} s |', flush=True)


cairn('dev', 'up', '--meta', '3', '--chunk', '2')
node = Node('node')
try:
    timed('create 100 volumes at once', lambda n: node.create(f'v{n}'), 100)
    timed('publish them', lambda n: node.publish(f'v{n}', node.target(n)), 100)
    timed('unpublish them', lambda n: node.unpublish(f'v{n}', node.target(n)), 100)
    timed('delete them', lambda n: node.delete(f'v{n}'), 100)
    node.create('large', SIZE << 30, replicas='1')
    for n in range(SIZE):
        os.system(f'dd if=/dev/zero of={node.mount}/large/data/{n} bs=1M count=1024 conv=fsync status=none')
    timed(f'snapshot a volume with {SIZE} files of 1 GiB', lambda _: node.snapshot('large', 's'))
    timed('restore it into a new volume', lambda _: node.create('restored', SIZE << 30, snapshot='large@s', replicas='1'))
finally:
    node.end()
    os.system(f'umount -cli {node.mount}')
    cairn('dev', 'down')
    shutil.rmtree(work)
