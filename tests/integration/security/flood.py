#!/usr/bin/env python3
"""usage: flood.py STOP PORT...
Strangers at each of these ports of 127.0.0.1, until the file STOP exists: some send garbage and come again at once, some connect
and say nothing, some begin a handshake and send a byte of it now and then. Prints how many connections of each kind there were."""
import asyncio
import multiprocessing
import os
import random
import socket
import sys

EACH = {'silent': 100, 'slow': 100}  # at a time, of each port
HANDSHAKE = bytes.fromhex('1603010200010001fc0303')  # of TLS, with 512 bytes to come
stop, ports = sys.argv[1], [int(port) for port in sys.argv[2:]]
done = dict.fromkeys(EACH, 0)


async def talk(kind, reader, writer, rng):
    thrown_out = asyncio.ensure_future(reader.read(1))
    for byte in HANDSHAKE + rng.randbytes(500) if kind == 'slow' else b'':
        writer.write(bytes([byte]))
        if (await asyncio.wait([thrown_out], timeout=0.5))[0]:
            break
    await thrown_out


async def stranger(kind, port, rng):
    while not os.path.exists(stop):
        try:
            reader, writer = await asyncio.wait_for(asyncio.open_connection('127.0.0.1', port), 5)
            done[kind] += 1
            try:
                await talk(kind, reader, writer, rng)
            finally:
                writer.transport.abort()
        except (OSError, asyncio.TimeoutError):
            await asyncio.sleep(0.1)


def send_garbage():
    """As fast as they are taken, to one port after the other."""
    rng, count = random.Random(8), 0
    data = rng.randbytes(100000)
    while not os.path.exists(stop):
        for port in ports:
            try:
                with socket.create_connection(('127.0.0.1', port), 5) as stranger:
                    stranger.sendall(data[:rng.choice([1, 100, 10000, 100000])])
                    count += 1
            except OSError:
                pass
    print(f'connections with garbage: {count}', flush=True)


async def main():
    rng = random.Random(7)
    tasks = [asyncio.create_task(stranger(kind, port, rng)) for port in ports for kind, count in EACH.items() for _ in range(count)]
    while not os.path.exists(stop):
        await asyncio.sleep(0.2)
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
    print('other connections: ' + ', '.join(f'{count} {kind}' for kind, count in done.items()))


garbage = multiprocessing.Process(target=send_garbage)
garbage.start()
asyncio.run(main())
garbage.join()
