"""Chunks of targets, as docs/reference/disk-formats.md says: found, parsed, checked, damaged.

A packed chunk goes by the path that its file would have.

usage: chunk_files.py ls DATA...          the paths of all chunks of these targets
       chunk_files.py spoil AT PATH...    flips a bit in that byte of their contents
       chunk_files.py rm PATH...
"""
import collections, glob, hashlib, os, struct, sys, zlib

HEADER, BLOCK, SECTOR, CRCS_IN_HEADER, TAIL_AT = 4096, 4096, 512, 889, 67112960
CRCS_IN_SECTOR = 127
HEAD, ROWS = 128, 1024
Record = collections.namedtuple('Record', 'pack heads_at head data_at')
records = {}  # by path, as the last listing has found them


def read(path, at, size):
    with open(path, 'rb') as f:
        return os.pread(f.fileno(), size, at)


def write(path, at, data):
    with open(path, 'r+b') as f:
        os.pwrite(f.fileno(), data, at)


def flip(path, at, mask=4):
    write(path, at, bytes([read(path, at, 1)[0] ^ mask]))


def records_in(data):
    found = {}
    for pack in sorted(glob.glob(f'{data}/packed/*')):
        try:
            table = read(pack, 0, 2 * ROWS * HEAD)
        except FileNotFoundError:  # cleaned meanwhile
            continue
        for row in range(ROWS):
            heads_at = [(side * ROWS + row) * HEAD for side in (0, 1)]
            for head in (table[at:at + HEAD] for at in heads_at):
                if head[-4:] == struct.pack('<I', zlib.crc32(head[:-4])):
                    inode, index, generation, block, shard, copies = struct.unpack_from('<QII16xH18xHB', head)
                    found[f'{data}/{copies:x}-{shard:04x}/{inode:x}.{index:x}.{generation:x}'] = Record(pack, heads_at, head, block * BLOCK)
    records.update(found)
    return found


def record_of(path):
    """None: it has a file, or is not there."""
    if os.path.exists(path):
        return None
    return records.get(path) or records_in(path.rsplit('/', 2)[0]).get(path)


def listing(data):
    """The paths of a target's chunks, without trash."""
    return sorted({*records_in(data), *glob.glob(f'{data}/?-*/*.*.*')})


def spoil(path, at):
    record = record_of(path)
    flip(*((record.pack, record.data_at + at) if record else (path, HEADER + at)))


def remove(path):
    if not (record := record_of(path)):
        return os.remove(path)
    for at in record.heads_at:
        write(record.pack, at, bytes(HEAD))


def everything(cluster):
    """Paths of all chunks of the cluster: {(directory, name): [(server, path)]}."""
    found = {}
    for data in sorted(glob.glob(f'{cluster}/c*/data')):
        for path in listing(data):
            found.setdefault(tuple(path.split('/')[-2:]), []).append((data.split('/')[-2], path))
    return found


def find(cluster, inode):
    """[(server, path)] of all chunks of an inode."""
    return sorted(place for (_, name), places in everything(cluster).items() if name.startswith(f'{inode:x}.') for place in places)


class Chunk:
    """One chunk file, read into memory (chunks of tests are small: CRCs in the header page only)."""

    def __init__(self, path):
        self.path = path
        name = os.path.basename(path).split('.')
        self.id = tuple(int(part, 16) for part in name)
        self.record = record_of(path)
        if self.record:
            self.unpack(self.record.head)
        else:
            with open(path, 'rb') as f:
                self.bytes = bytearray(f.read())

    def unpack(self, head):
        length, shard, copies, flags = struct.unpack_from('<IHBB', head, 48)
        fields = struct.pack('<8sII16sII16sI', b'CAIRNCHK', 1, flags, head[:16], shard, copies, head[16:32], length)
        self.bytes = bytearray(fields.ljust(SECTOR, b'\0') + head[60:124]).ljust(HEADER, b'\0')
        self.bytes += read(self.record.pack, self.record.data_at, length + -length % BLOCK)
        for sector in range(8):
            self.seal(sector)

    def field(self, at, form):
        return struct.unpack_from('<' + form, self.bytes, at)[0]

    @property
    def version(self):
        return self.field(40, 'Q'), self.field(48, 'Q')

    @property
    def length(self):
        return self.field(56, 'I')

    def sector_crc(self, sector):
        seed = struct.pack('<QIII', *self.id, 0x80000000 | sector)
        return zlib.crc32(bytes(self.bytes[sector * SECTOR:sector * SECTOR + 508]), zlib.crc32(seed))

    def seal(self, sector):
        struct.pack_into('<I', self.bytes, sector * SECTOR + 508, self.sector_crc(sector))

    def block_crc(self, block):
        return self.field(SECTOR * (1 + block // CRCS_IN_SECTOR) + 4 * (block % CRCS_IN_SECTOR), 'I')

    def contents(self):
        """What a reader gets: a block without a CRC is zeros, whatever lies there."""
        data = bytearray(self.bytes[HEADER:HEADER + self.length].ljust(self.length, b'\0'))
        for block in range(min((self.length + BLOCK - 1) // BLOCK, CRCS_IN_HEADER)):
            if self.block_crc(block) == 0:
                end = min((block + 1) * BLOCK, self.length)
                data[block * BLOCK:end] = bytes(end - block * BLOCK)
        return bytes(data)

    def faults(self):
        """What is wrong with it; [] = every check passes."""
        wrong = []
        if len(self.bytes) < HEADER or self.bytes[:8] != b'CAIRNCHK':
            return ['no header']
        if self.record:
            wrong += [f'head at {at}' for at in self.record.heads_at if read(self.record.pack, at, HEAD) != self.record.head]
        for sector in range(8):
            if self.field(sector * SECTOR + 508, 'I') != self.sector_crc(sector) and any(self.bytes[sector * SECTOR:(sector + 1) * SECTOR]):
                wrong.append(f'sector {sector}')
        if (self.field(16, 'Q'), self.field(24, 'I'), self.field(28, 'I')) != self.id:
            wrong.append('another chunk')
        for block in range(min((self.length + BLOCK - 1) // BLOCK, CRCS_IN_HEADER)):
            stored = self.block_crc(block)
            data = bytes(self.bytes[HEADER + block * BLOCK:HEADER + (block + 1) * BLOCK])
            crc = zlib.crc32(data.ljust(BLOCK, b'\0'), zlib.crc32(struct.pack('<QIII', *self.id, block))) or 1
            if stored != 0 and stored != crc:
                wrong.append(f'block {block}')
        return wrong

    def save(self, path=None):
        with open(path or self.path, 'r+b' if os.path.exists(path or self.path) else 'wb') as f:
            f.truncate(0)
            f.write(self.bytes)


def compare(cluster, inodes, copies=None):
    """The disks shall hold so many whole and equal copies of each chunk of these files, and nothing else: (chunks, what is wrong).
    Without `copies`: as many as its shard has."""
    wrong, chunks = [], 0
    for (directory, name), places in everything(cluster).items():
        found = [Chunk(path) for _, path in places]
        servers = [server for server, _ in places]
        if found[0].id[0] not in inodes:
            wrong.append(f'{directory}/{name} on {servers}: no file has it')
            continue
        chunks += 1
        if len(found) != (copies or int(directory[0])):
            wrong.append(f'{directory}/{name}: {len(found)} copies on {servers}')
        for c in found:
            if c.faults():
                wrong.append(f'{c.path}: {c.faults()[:3]}')
        if len({(c.version, c.length, hashlib.sha256(c.contents()).digest()) for c in found}) != 1:
            wrong.append(f'{directory}/{name}: copies differ: {[(c.version, c.length) for c in found]}')
    return chunks, wrong


if __name__ == '__main__':
    command, *words = sys.argv[1:]
    if command == 'ls':
        sys.stdout.writelines(f'{path}\n' for data in words for path in listing(data.rstrip('/')))
    elif command == 'spoil':
        for path in words[1:]:
            spoil(path, int(words[0]))
    elif command == 'rm':
        for path in words:
            remove(path)
    else:
        sys.exit(__doc__)
