"""A client of the CSI driver. It shares nothing with services/csi/csi.proto: the field numbers are those of the specification, 1.12.

As a program:  csi.py SOCKET create|publish|unpublish|expand VOLUME [TARGET|BYTES]"""
import grpc, os, sys, time

sys.path.append(os.path.join(os.path.dirname(__file__), "../../lib"))
import deadline

Code = grpc.StatusCode
MIB, GIB = 1 << 20, 1 << 30


def varint(n):
    n &= (1 << 64) - 1
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def pack(message):
    """A message is {number: value}. A value is None, a number, a text, bytes, a message, or a list of these."""
    out = b''
    for number, values in message.items():
        for value in values if isinstance(values, list) else [] if values is None else [values]:
            body = pack(value) if isinstance(value, dict) else value.encode() if isinstance(value, str) else value
            out += varint(number << 3) + varint(value) if isinstance(value, int) else varint(number << 3 | 2) + varint(len(body)) + body
    return out


def unpack(data):
    """{number: [values]}, each a number or bytes."""
    fields, rest = {}, iter(data)

    def number(byte):
        return byte if byte < 128 else byte & 127 | number(next(rest)) << 7
    for first in rest:
        tag, value = number(first), number(next(rest))
        fields.setdefault(tag >> 3, []).append(value if tag & 7 == 0 else bytes(next(rest) for _ in range(value)))
    return fields


def access(mode=5, flags=()):
    return {2: {1: 'cairn', 2: list(flags)}, 3: {1: mode}}


class Client:
    def __init__(self, path):
        self.path = path

    def call(self, method, request=None, timeout=90):
        with grpc.insecure_channel(f'unix:{self.path}', [('grpc.use_local_subchannel_pool', 1)]) as channel:
            body = request if isinstance(request, bytes) else pack(request or {})
            return unpack(channel.unary_unary(method if method[0] == '/' else f'/csi.v1.{method}')(body, timeout))

    def create(self, name, size=GIB, snapshot=None, volume=None, timeout=90, **parameters):
        """Returns the id and the size."""
        source = {1: {1: snapshot}} if snapshot else {2: {1: volume}} if volume else None
        made = unpack(self.call('Controller/CreateVolume', {
            1: name, 2: {1: size}, 3: access(), 4: [{1: k, 2: v} for k, v in parameters.items()], 5: {1: 'key', 2: 'a-secret'}, 6: source},
            timeout)[1][0])
        assert (4 in made) == bool(source)
        return made[2][0].decode(), made[1][0]

    def delete(self, volume):
        self.call('Controller/DeleteVolume', {1: volume})

    def expand(self, volume, size):
        return self.call('Controller/ControllerExpandVolume', {1: volume, 2: {1: int(size)}})[1][0]

    def snapshot(self, volume, name):
        """Returns the id and the size."""
        made = unpack(self.call('Controller/CreateSnapshot', {1: volume, 2: name})[1][0])
        assert made[5] == [1] and abs(unpack(made[4][0])[1][0] - time.time()) < 3600
        return made[2][0].decode(), made[1][0]

    def delete_snapshot(self, snapshot):
        self.call('Controller/DeleteSnapshot', {1: snapshot})

    def publish(self, volume, target, read_only=False, flags=()):
        self.call('Node/NodePublishVolume', {1: volume, 4: target, 5: access(flags=flags), 6: int(read_only)})

    def unpublish(self, volume, target):
        self.call('Node/NodeUnpublishVolume', {1: volume, 2: target})

    def usage(self, volume, target):
        """Returns the total and the used bytes."""
        of_bytes = next(u for u in map(unpack, self.call('Node/NodeGetVolumeStats', {1: volume, 2: target})[1]) if u[4] == [1])
        return of_bytes[2][0], of_bytes.get(3, [0])[0]


def code_of(function, *arguments, **more):
    try:
        function(*arguments, **more)
        return Code.OK
    except grpc.RpcError as error:
        return error.code()


def insist(function, *arguments, **more):
    """Repeats a call as Kubernetes does, until its answer is final."""
    end = deadline.after(120)
    while True:
        try:
            return function(*arguments, **more)
        except grpc.RpcError as error:
            if error.code() not in (Code.UNAVAILABLE, Code.ABORTED, Code.DEADLINE_EXCEEDED) or time.monotonic() > end:
                raise
            time.sleep(0.05)


if __name__ == '__main__':
    insist(getattr(Client(sys.argv[1]), sys.argv[2]), *sys.argv[3:])
