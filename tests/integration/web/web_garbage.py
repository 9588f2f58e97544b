"""web_garbage.py URL PID SECONDS: the attack of t0081-web-garbage.sh. SEED= repeats its bytes."""
import collections
import contextlib
import json
import os
import random
import resource
import socket
import sys
import threading
import time
import urllib.parse
import urllib.request

url, pid, end = urllib.parse.urlsplit(sys.argv[1]), sys.argv[2], time.monotonic() + float(sys.argv[3])
GROWTH_MAX_KIB = 32 << 10   # 256 connections with full buffers, and the allocator's waste
DESCRIPTORS_MAX = 600       # 256 places, and as many that libevent has still to close
SLOW_SENDERS = 700
seed = int(os.environ.get('SEED', random.getrandbits(32)))
print(f'seed={seed}')
resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
GOOD = f'GET /api/v1/overview?history_ms=5 HTTP/1.1\r\nAuthorization: Bearer {url.password}\r\nAccept-Encoding: gzip\r\n\r\n'.encode()
sent = collections.Counter()


def goes_on():
    return time.monotonic() < end or sent['slow'] < SLOW_SENDERS


def connect():
    return socket.create_connection((url.hostname, url.port), timeout=2)


def mutated(dice):
    request = bytearray(GOOD)
    for _ in range(dice.randint(1, 5)):
        at = dice.randrange(len(request))
        request[at:at + dice.randint(0, 3)] = dice.randbytes(dice.randint(0, 3))
    return request


KINDS = {
    'noise': lambda dice: dice.randbytes(dice.randint(1, 70000)),
    'mutated': mutated,
    'long line': lambda dice: b'GET /' + b'a' * 1000000,
    'many headers': lambda dice: b'GET / HTTP/1.1\r\n' + b'A: b\r\n' * 100000,
    'basic': lambda dice: b'GET / HTTP/1.1\r\nAuthorization: Basic ' + bytes(dice.choices(b'QUJD:=+/', k=dice.randint(0, 400))) + b'\r\n\r\n',
    'body': lambda dice: b'GET /healthz HTTP/1.1\r\nContent-Length: 999999999\r\n\r\n' + bytes(1000000),
    'chunks': lambda dice: b'GET /healthz HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n' + b'1' * 1000000,
    'pipeline': lambda dice: dice.choice([GOOD, b'GET /healthz HTTP/1.1\r\n\r\n']) * 20000,
}


def garbage(dice):
    unread = collections.deque(maxlen=100)  # their replies are never read
    while goes_on():
        kind = dice.choice(list(KINDS))
        sent[kind] += 1
        try:
            unread.append(connect())
            unread[-1].settimeout(0.02)
            unread[-1].sendall(KINDS[kind](dice))
        except OSError:
            pass
        time.sleep(0.005)


def slow():
    """Each sends a header that never ends, and comes back when it is thrown out."""
    senders = [None] * SLOW_SENDERS
    while goes_on():
        for i, sender in enumerate(senders):
            try:
                if sender:
                    sender.send(b'a')
                else:
                    senders[i] = connect()
                    senders[i].send(b'GET / HTTP/1.1\r\nA: ' + b'a' * 15000)
                    sent['slow'] += 1
            except OSError:
                senders[i] = None
            time.sleep(0.001)


def peak_kib():
    with open(f'/proc/{pid}/status', encoding='ascii') as f:
        return next(int(line.split()[1]) for line in f if line.startswith('VmHWM'))


def descriptor_count():
    return len(os.listdir(f'/proc/{pid}/fd'))


def load_page():
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    for path in '', 'page.css', 'page.js', 'draw.js', 'api/v1/overview':
        request = urllib.request.Request(f'http://{url.hostname}:{url.port}/{path}', headers={'Authorization': f'Bearer {url.password}'})
        body = opener.open(request, timeout=10).read()
    return json.loads(body)['is_current']


def endless_line():
    """The server hangs up at once, and not at its limit of 10 s for a request. On a busy machine memory alone would not show that."""
    with contextlib.suppress(ConnectionError), connect() as sender:
        sender.settimeout(7)
        sender.sendall(KINDS['chunks'](None))
        sender.recv(1)


while not load_page():
    time.sleep(0.1)
before = peak_kib()
endless_line()
most = peak_kib()
descriptors = at_rest = descriptor_count()
loads = slowest = 0
for target, args in (slow, ()), (garbage, (random.Random(seed),)), (garbage, (random.Random(seed + 1),)):
    threading.Thread(target=target, args=args, daemon=True).start()
while goes_on():
    begun = time.monotonic()
    assert load_page(), 'the figures are old'
    loads, slowest = loads + 1, max(slowest, time.monotonic() - begun)
    most, descriptors = max(most, peak_kib()), max(descriptors, descriptor_count())
    time.sleep(0.2)
print(f'{sum(sent.values())} connections; memory {before} KiB, at most {most}; at most {descriptors} descriptors; '
      f'{loads} loads of the page, the slowest {slowest:.2f} s')
with open(f'/proc/{pid}/maps', encoding='utf-8') as maps:
    keeps_freed_memory = 'libasan' in maps.read()
assert descriptors <= DESCRIPTORS_MAX
assert keeps_freed_memory or most - before <= GROWTH_MAX_KIB
calm = time.monotonic()
while descriptor_count() > at_rest + 10:  # a slow leak shows here, also in a short run; 10 are for asking the cluster
    assert time.monotonic() < calm + 40, f'{descriptor_count() - at_rest} connections never end'
    time.sleep(0.3)
