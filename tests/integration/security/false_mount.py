"""An empty FUSE mount of the type fuse.cairn, as a user can make it with user_allow_other.

usage: false_mount.py DIRECTORY UID VALUE    each extended attribute has this value; ends at the unmount
"""
import ctypes
import errno
import os
import struct
import sys

GETATTR, GETXATTR, INIT = 3, 22, 26
directory, uid, value = sys.argv[1].encode(), sys.argv[2], sys.argv[3].encode()
device = os.open('/dev/fuse', os.O_RDWR)
options = f'fd={device},rootmode=40000,user_id={uid},group_id={uid},allow_other'.encode()
assert ctypes.CDLL(None).mount(b'x,user_id=0', directory, b'fuse.cairn', 0, options) == 0
while True:
    try:
        request = os.read(device, 1 << 20)
    except OSError:
        break
    code, unique = struct.unpack_from('=IQ', request, 4)
    body = {INIT: struct.pack('4I2HI', 7, 22, 0, 0, 0, 0, 4096),
            GETATTR: bytes(16) + struct.pack('6Q10I', 1, 0, 0, 0, 0, 0, 0, 0, 0, 0o40755, 2, 0, 0, 0, 0, 0),
            GETXATTR: struct.pack('II', len(value), 0) if request[40:44] == bytes(4) else value}.get(code)
    error = 0 if body else -errno.ENOSYS
    os.write(device, struct.pack('IiQ', 16 + len(body or b''), error, unique) + (body or b''))
