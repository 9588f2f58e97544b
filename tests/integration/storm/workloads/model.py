"""What a name or a sector may hold: now, and at each earlier moment. Times are those of time.time()."""
import collections, random, time

Version = collections.namedtuple('Version', 'value begun')
# `directory` is '' for the root. The snapshot shows one moment between `begun` and `ended`.
Snapshot = collections.namedtuple('Snapshot', 'directory name begun ended')


class History:
    """A value is possible from before the first call of its change, until a later change is synced."""

    def __init__(self, value):
        self.open = [Version(value, 0)]  # more than one: a change is under way, or has failed and may still happen
        self.closed = []                 # (version, when it became impossible)
        self.changed = self.known = time.time()  # known: when it was last seen right

    def begin(self, value):
        self.changed = time.time()
        self.open.append(Version(value, self.changed))

    def settle(self):
        """The last change is synced."""
        self.changed = self.known = time.time()
        self.closed += [(version, self.changed) for version in self.open[:-1]]
        del self.open[:-1]

    def is_sure(self):
        return len(self.open) == 1

    def last(self):
        return self.open[-1].value

    def versions(self, snapshot=None):
        """Those that are possible now, or in this snapshot. The oldest is first."""
        if not snapshot:
            return self.open
        versions = [version for version, ended in self.closed if ended >= snapshot.begun] + self.open
        return [version for version in versions if version.begun <= snapshot.ended]

    def values(self, snapshot=None):
        return [version.value for version in self.versions(snapshot)]


class Content(collections.namedtuple('Content', 'seed size patches is_partial', defaults=[(), False])):
    """Random bytes. A patch is (offset, bytes). is_partial: the file is being written, so it may have any first part of them."""

    def __repr__(self):
        return f'{"up to " * self.is_partial}{self.size} bytes of {self.seed:x} with {len(self.patches)} patches'

    def bytes(self):
        data = bytearray(random.Random(self.seed).randbytes(self.size))
        for offset, patch in self.patches:
            data[offset:offset + len(patch)] = patch
        return data

    def partial(self):
        return self._replace(is_partial=True)


def fits(content, data):
    """None stands for no file, in both."""
    if content is None or data is None:
        return content is data
    return content.bytes().startswith(data) if content.is_partial else content.size == len(data) and content.bytes() == data
