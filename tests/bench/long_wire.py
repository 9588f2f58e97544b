#!/usr/bin/env python3
"""A long wire between two bridges, for kernels without netem: each frame arrives later. It runs until it is killed.

usage: long_wire.py BRIDGE BRIDGE ROUND-TRIP-MS
"""
import collections
import fcntl
import os
import select
import struct
import subprocess
import sys
import time

TUNSETIFF, TUNSETOFFLOAD = 0x400454CA, 0x400454D0  # <linux/if_tun.h>
IFF_TAP, IFF_NO_PI, IFF_VNET_HDR = 0x0002, 0x1000, 0x4000
TUN_F_CSUM, TUN_F_TSO4 = 0x01, 0x02
FRAME_MAX = 1 << 17


def plug(bridge):
    """Large segments stay whole, as with a real card. Else this program would take the processor that is measured."""
    end, name = os.open('/dev/net/tun', os.O_RDWR | os.O_NONBLOCK), 'to-' + bridge
    fcntl.ioctl(end, TUNSETIFF, struct.pack('16sH22x', name.encode(), IFF_TAP | IFF_NO_PI | IFF_VNET_HDR))
    fcntl.ioctl(end, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4)
    subprocess.check_call(['ip', 'link', 'set', name, 'master', bridge, 'up'])
    return end


def main():
    a, b, one_way_s = plug(sys.argv[1]), plug(sys.argv[2]), float(sys.argv[3]) / 2000
    frames = collections.deque()  # when it arrives, where, what
    while True:
        pause = max(0, frames[0][0] - time.monotonic()) if frames else None
        for end in select.select([a, b], [], [], pause)[0]:
            frames.append((time.monotonic() + one_way_s, b if end == a else a, os.read(end, FRAME_MAX)))
        while frames and frames[0][0] <= time.monotonic():
            os.write(*frames.popleft()[1:])


main()
