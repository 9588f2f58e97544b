"""trash_forger.py DIRECTORY LISTING TARGET: writes requests by hand into the mount's ioctl, in the name of root and with the root as top.

LISTING is the JSON of `cairn trash ls`, with entries that must be out of reach. TARGET is the inode of a directory to put them in."""
import contextlib
import fcntl
import json
import os
import struct
import sys

BODY_MAX = 16000
IOCTL = 3 << 30 | (8 + BODY_MAX) << 16 | 0xca << 8 | 2
UNLINK, LIST, RESTORE, PURGE = 0x011c, 0x01a0, 0x01a4, 0x01a5
HEAD = bytes(24) + struct.pack('<IIIBB', 0, 0, 0, 1, 0) + struct.pack('<Q', 1)  # a caller that the kernel has checked; top
ERR_INVALID = -13

fd = os.open(sys.argv[1], os.O_RDONLY)
with contextlib.suppress(OSError):
    os.setxattr(fd, 'system.cairn.writable', b'')


def ask(code, body):
    call = bytearray(struct.pack('<iHH', 0, code, len(body)) + body.ljust(BODY_MAX, b'\0'))
    fcntl.ioctl(fd, IOCTL, call)
    status, _, size = struct.unpack_from('<iHH', call)
    return status, bytes(call[8:8 + size])


def text(name):
    return struct.pack('<H', len(name)) + name.encode()


assert ask(LIST, HEAD)[0] == 0, 'these requests are well formed'
entries = json.loads(sys.argv[2])['entries']
assert entries
for entry in entries:
    name = text(os.path.basename(entry['path']))
    assert ask(RESTORE, HEAD + struct.pack('<QQ', entry['inode'], int(sys.argv[3])) + name + struct.pack('<Q', entry['id']))[0] != 0, entry
    status, reply = ask(PURGE, HEAD + struct.pack('<IBQ', 1, 8, entry['id']))
    assert status != 0 or reply == struct.pack('<I', 1), (entry, reply)  # taken, and not purged
assert ask(UNLINK, HEAD + text('x') + bytes(8))[0] in (ERR_INVALID, -31)  # or read-only
for size in range(len(HEAD) + 40):
    for code in LIST, RESTORE, PURGE:
        assert ask(code, (HEAD + b'\xff' * 40)[:size])[0] <= 0
assert ask(LIST, HEAD)[0] == 0, 'the mount goes on'
