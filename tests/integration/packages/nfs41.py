"""A small client of NFS 4.1 (RFC 8881), as uid 1500. Unlike libnfs it can reclaim its state, and the kernel may have no NFS."""
import socket
import struct

CLOSE, COMMIT, CREATE, GETFH, LOCK, LOOKUP, OPEN, PUTFH, PUTROOTFH, REMOVE, RENAME, SAVEFH, WRITE = 4, 5, 6, 10, 12, 15, 18, 22, 24, 28, 29, 32, 38
EXCHANGE_ID, CREATE_SESSION, DESTROY_SESSION, SEQUENCE, DESTROY_CLIENTID, RECLAIM_COMPLETE = 42, 43, 44, 53, 57, 58
IO, DELAY, GRACE, COMPLETE_ALREADY = 5, 10008, 10013, 10054
UNSTABLE, FILE_SYNC = 0, 2
UID = 1500


class Status(Exception):
    """The server's error."""


def words(*numbers):
    return struct.pack(f'>{len(numbers)}I', *numbers)


def hyper(number):
    return struct.pack('>Q', number)


def blob(data):
    data = data.encode() if isinstance(data, str) else data
    return words(len(data)) + data + bytes(-len(data) % 4)


def with_mode(mode):
    return words(2, 0, 1 << 1) + blob(words(mode))


def handle_in(reply):
    """The result of the GETFH that ends it."""
    for size in range(8, 129):
        at = len(reply) - size - -size % 4
        if reply[at - 12:at] == words(GETFH, 0, size):
            return reply[at:at + size]
    raise ValueError('the reply has no handle')


class Client:
    """An open file is a pair of a handle and a stateid."""

    def __init__(self, address, owner):
        connection = socket.create_connection((address, 2049), 1)
        connection.settimeout(60)
        self.wire, self.sequence = connection.makefile('rwb'), 0
        reply = self.compound(words(EXCHANGE_ID) + hyper(1) + blob(owner) + words(0, 0, 0))
        self.id, channel = reply[8:16], words(0, 1 << 20, 1 << 20, 8192, 16, 1, 0)
        self.session = self.compound(words(CREATE_SESSION) + reply[8:20] + words(0) + 2 * channel + words(1 << 30, 1, 0))[8:24]

    def compound(self, *operations):
        auth_sys = words(1) + blob(words(0) + blob('pc') + words(UID, UID, 0))
        call = words(1, 0, 2, 100003, 4, 1) + auth_sys + words(0, 0) + blob('') + words(1, len(operations)) + b''.join(operations)
        self.wire.write(words(1 << 31 | len(call)) + call)
        self.wire.flush()
        reply = self.wire.read(int.from_bytes(self.wire.read(4), 'big') & 0x7fffffff)
        if len(reply) < 36:
            raise ConnectionError('the server has closed the connection')
        if status := int.from_bytes(reply[24:28], 'big'):
            raise Status(status)
        return reply[36:]

    def call(self, *operations):
        self.sequence += 1
        return self.compound(words(SEQUENCE) + self.session + words(self.sequence, 0, 0, 0), *operations)[44:]

    def on(self, handle, *operations):
        return self.call(words(PUTFH) + blob(handle), *operations)[8:]

    def end_reclaim(self):
        try:
            self.call(words(RECLAIM_COMPLETE, 0))
        except Status as status:
            if status.args[0] != COMPLETE_ALREADY:
                raise

    def unmount(self):
        self.compound(words(DESTROY_SESSION) + self.session)
        self.compound(words(DESTROY_CLIENTID) + self.id)

    def find(self, path):
        return handle_in(self.call(words(PUTROOTFH), *(words(LOOKUP) + blob(name) for name in path.split('/')), words(GETFH)))

    def _open(self, handle, how):
        read_write_no_delegation = 0x403
        reply = self.on(handle, words(OPEN, 0, read_write_no_delegation, 0) + self.id + blob('opener') + how, words(GETFH))
        return handle_in(reply), words(0) + reply[12:24]

    def create(self, directory, name):
        """Opens the file if it exists."""
        return self._open(directory, words(1, 0) + with_mode(0o644) + words(0) + blob(name))

    def reclaim(self, handle):
        return self._open(handle, words(0, 1, 0))

    def lock(self, file, is_reclaim):
        self.on(file[0], words(LOCK, 2, is_reclaim) + hyper(0) + hyper(1) + words(1, 0) + file[1] + words(0) + self.id + blob('locker'))

    def write(self, file, offset, data, stable):
        """Returns the verifier, as commit does."""
        return self.on(file[0], words(WRITE) + file[1] + hyper(offset) + words(stable) + blob(data))[-8:]

    def commit(self, file):
        return self.on(file[0], words(COMMIT) + hyper(0) + words(0))[-8:]

    def close(self, file):
        self.on(file[0], words(CLOSE, 0) + file[1])

    def mkdir(self, directory, name):
        self.on(directory, words(CREATE, 2) + blob(name) + with_mode(0o755))

    def rename(self, directory, old, new):
        self.on(directory, words(SAVEFH), words(RENAME) + blob(old) + blob(new))

    def remove(self, directory, name):
        self.on(directory, words(REMOVE) + blob(name))
