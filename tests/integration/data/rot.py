"""Spoils chunk files of a running cluster so that one good copy of each block is left.

usage: rot.py CLUSTER FLIPS SWAPS REMOVALS    flips single bits, exchanges pairs of blocks, removes files; SEED= repeats it
       rot.py CLUSTER                         exits with 1 unless each chunk has two whole and equal copies
"""
import os, random, sys
from chunk_files import BLOCK, CRCS_IN_SECTOR, HEADER, SECTOR, Chunk, compare, everything

cluster = sys.argv[1]
chunks = [[path for _, path in places] for _, places in sorted(everything(cluster).items())]
if len(sys.argv) == 2:
    count, wrong = compare(cluster, {int(os.path.basename(paths[0]).split('.')[0], 16) for paths in chunks}, 2)
    print('\n'.join(wrong[:10]), f'{count} chunks, {len(wrong)} faults')
    sys.exit(bool(wrong) or count == 0)

seed = int(os.environ.get('SEED', random.randrange(1 << 32)))
print(f'seed={seed}')
rng = random.Random(seed)
lengths = {paths[0]: Chunk(paths[0]).length for paths in chunks}
harmed = {path: set() for paths in chunks for path in paths}
flipped = set()


def choose():
    paths = rng.choice(chunks)
    own, other = rng.sample(paths, 2)
    return own, other, lengths[paths[0]]


def harm(own, other, blocks):
    """False: the other copy lacks one of them, or this one is gone."""
    if harmed[other] & set(blocks) or not os.path.exists(own):
        return False
    harmed[own] |= set(blocks)
    return True


def remove():
    own, other, length = choose()
    return harm(own, other, range(length // BLOCK + 1)) and not os.unlink(own)


def swap():
    own, other, length = choose()
    a, b = rng.sample(range(length // BLOCK), 2)
    if harmed[own] & {a, b} or not harm(own, other, (a, b)):
        return False
    with open(own, 'r+b') as f:
        data = [os.pread(f.fileno(), BLOCK, HEADER + block * BLOCK) for block in (a, b)]
        for block, content in zip((b, a), data):
            os.pwrite(f.fileno(), content, HEADER + block * BLOCK)
    return True


def flip(in_header):
    """In the data; or in the header's fields, which costs the copy; or in a sector of CRCs, which costs their blocks."""
    own, other, length = choose()
    count = (length + BLOCK - 1) // BLOCK
    at = rng.randrange(SECTOR * (2 + (count - 1) // CRCS_IN_SECTOR)) if in_header else HEADER + rng.randrange(length)
    first = (at // SECTOR - 1) * CRCS_IN_SECTOR
    blocks = [(at - HEADER) // BLOCK] if at >= HEADER else range(count) if at < SECTOR else range(first, first + CRCS_IN_SECTOR)
    if (own, at) in flipped or not harm(own, other, blocks):
        return False
    flipped.add((own, at))
    with open(own, 'r+b') as f:
        os.pwrite(f.fileno(), bytes([os.pread(f.fileno(), 1, at)[0] ^ 1 << rng.randrange(8)]), at)
    return True


flips, swaps, removals = map(int, sys.argv[2:])
in_headers = max(flips // 100, 8)
for count, spoil in ((removals, remove), (in_headers, lambda: flip(True)), (swaps, swap), (flips - in_headers, lambda: flip(False))):
    while count > 0:
        count -= spoil()
