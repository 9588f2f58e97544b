"""Flips bits in the packs of a running cluster, in at most one copy of each chunk. SEED= repeats it.

usage: rot_packs.py CLUSTER COUNT KIND...    head: one of a record; heads: both; block; anywhere: also where no record is
"""
import os, random, sys
from chunk_files import BLOCK, HEAD, HEADER, Chunk, everything, flip

seed = int(os.environ.get('SEED', random.randrange(1 << 32)))
print(f'seed={seed}')
rng = random.Random(seed)
copies = [Chunk(path) for _, places in sorted(everything(sys.argv[1]).items()) for _, path in places]
copies = [c for c in copies if c.record]
owners = {}  # by pack, and the start of a head or a block
for c in copies:
    for at in *c.record.heads_at, *range(c.record.data_at, c.record.data_at + c.length, BLOCK):
        owners[c.record.pack, at] = c
harmed, left = set(), int(sys.argv[2])
while left > 0:
    c, kind = rng.choice(copies), rng.choice(sys.argv[3:])
    pack = c.record.pack
    if kind == 'anywhere':
        at = rng.randrange(os.path.getsize(pack))
        spots, c = [at], owners.get((pack, at - at % HEAD)) or owners.get((pack, at - at % BLOCK))
    elif kind == 'block':
        spots = [c.record.data_at + rng.randrange(len(c.bytes) - HEADER)]
    else:
        spots = [at + rng.randrange(HEAD) for at in rng.sample(c.record.heads_at, 1 if kind == 'head' else 2)]
    if c and c.id in harmed:
        continue
    harmed.add(c and c.id)
    for at in spots:
        flip(pack, at, 1 << rng.randrange(8))
    left -= 1
