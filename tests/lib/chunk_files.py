"""Chunk files of targets, as docs/reference/disk-formats.md says: found, parsed and checked. For servers that are stopped."""
import hashlib, os, struct, zlib

HEADER, BLOCK, SECTOR, CRCS_IN_HEADER, TAIL_AT = 4096, 4096, 512, 889, 67112960
CRCS_IN_SECTOR = 127


def everything(cluster):
    """Paths of all chunk files of the cluster: {(directory, name): [(server, path)]}."""
    found = {}
    for server in sorted(os.listdir(cluster)):
        data = os.path.join(cluster, server, 'data')
        if not server.startswith('c') or not os.path.isdir(data):
            continue
        for directory in sorted(os.listdir(data)):
            path = os.path.join(data, directory)
            if '-' not in directory or not os.path.isdir(path):
                continue
            for name in sorted(os.listdir(path)):
                if len(name.split('.')) == 3:
                    found.setdefault((directory, name), []).append((server, os.path.join(path, name)))
    return found


class Chunk:
    """One chunk file, read into memory (chunks of tests are small: CRCs in the header page only)."""

    def __init__(self, path):
        self.path = path
        with open(path, 'rb') as f:
            self.bytes = bytearray(f.read())
        name = os.path.basename(path).split('.')
        self.id = tuple(int(part, 16) for part in name)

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


def copies_of(directory):
    """Of each file in a shard's directory. A part of a cold chunk has one."""
    layout = int(directory.split('-')[0])
    return 1 if layout & 0x30 else layout & 0xf


def compare(cluster, inodes, copies=None):
    """The disks shall hold so many whole and equal copies of each chunk of these files, and nothing else: (chunks, what is wrong).
    Without `copies`: as many as its shard has."""
    wrong, chunks = [], 0
    for (directory, name), listed in everything(cluster).items():
        places = [place for place in listed if os.path.exists(place[1])]  # the listing can be minutes old
        if not places:
            continue
        found = [Chunk(path) for _, path in places]
        servers = [server for server, _ in places]
        if found[0].id[0] not in inodes:
            wrong.append(f'{directory}/{name} on {servers}: no file has it')
            continue
        chunks += 1
        if len(found) != (copies or copies_of(directory)):
            wrong.append(f'{directory}/{name}: {len(found)} copies on {servers}')
        for c in found:
            if c.faults():
                wrong.append(f'{c.path}: {c.faults()[:3]}')
        if len({(c.version, c.length, hashlib.sha256(c.contents()).digest()) for c in found}) != 1:
            wrong.append(f'{directory}/{name}: copies differ: {[(c.version, c.length) for c in found]}')
    return chunks, wrong
