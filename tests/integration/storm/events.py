"""An event is one fault or one action: a row of a table, played with a seed of its own."""
import collections, itertools, random, threading, time

import blame, excuses, journal
from cluster import wait_for

PATIENCE_S = 180  # for what must succeed in the end
HOLDS_S, GENTLE_HOLDS_S = (1, 4, 8, 15, 25, 40), (0.1, 1, 2.5, 4, 8)  # around the lease, an election, a session's end and down_out
REFUSED = 7       # the tool's exit code
JOB_S = 120       # a job may outlive its action for so long
# An action -> those beside which it may be refused.
LAYOUTS, SERVERS = ('set_replicas', 'cool'), ('drain', 'retire', 'second_disk', 'maintenance', 'replace_metaserver')
CONFLICTS = {'set_replicas': LAYOUTS + SERVERS, 'cool': LAYOUTS + SERVERS, 'transfer': SERVERS, **dict.fromkeys(SERVERS, LAYOUTS + SERVERS)}

# play(event) must undo what it does. `weight`: how often it is drawn. `is_gentle`: alone, it makes no call fail.
Row = collections.namedtuple('Row', 'play weight is_gentle', defaults=[1, False])
event_keys = itertools.count()


class Busy(Exception):
    """Another event has what this one needs."""


class Stage:
    """What all events share."""

    def __init__(self, site, replicas, is_gentle):
        self.site, self.replicas, self.is_gentle = site, replicas, is_gentle
        self.over = threading.Event()
        self.lock, self.claims = threading.Lock(), {}
        self.played = []
        self.rotted = {}     # chunk -> server
        self.workloads = []
        self.snapshots = {}  # of the action, and not yet removed -> how many workloads compare it

    def has_played(self, *names):
        return any(event.name in names for event in self.played)

    def play(self, row, seed):
        event = Event(self, row.play.__name__, seed)
        try:
            row.play(event)
        except Busy:
            pass
        finally:
            event.ended = time.time()
            event.release(*list(self.claims))
        if event.text:
            journal.note('ends', event)
            journal.note('SPARES', event.key)


class Event:
    def __init__(self, stage, name, seed):
        self.stage, self.site, self.name, self.seed = stage, stage.site, name, seed
        self.chance, self.key = random.Random(seed), next(event_keys)
        self.hold_s = self.chance.choice(GENTLE_HOLDS_S if stage.is_gentle else HOLDS_S)
        self.begun, self.ended, self.text = time.time(), None, ''
        self.isolated = []  # clients that may lose their session by it

    def __str__(self):
        return f'{self.name}/{self.seed} {self.text}'

    def overlaps(self, since, until):
        return self.begun <= until and (self.ended or until) >= since

    def claim(self, *things, within_s=0):
        """All or none, until the event ends. A thing is a word, or a host with a program, a disk, 'link' or 'admin'."""
        def take():
            with self.stage.lock:
                is_free = all(self.stage.claims.get(thing, self) is self for thing in things)
                self.stage.claims.update(dict.fromkeys(things if is_free else (), self))
                return is_free

        if not wait_for(within_s, take, 0.05):
            raise Busy

    def release(self, *things):
        with self.stage.lock:
            for thing in things:
                if self.stage.claims.get(thing) is self:
                    del self.stage.claims[thing]

    def begin(self, *words, isolates=()):
        """Call it after the claims, and before the first harm."""
        self.begun, self.text = time.time(), ' '.join(map(str, words))
        self.isolated = [host for host in isolates if host in self.site.clients]
        self.stage.played.append(self)
        journal.note('BEGINS', self)
        self.harm(*isolates)

    def harm(self, *hosts):
        """From now until the event ends, these hosts count as faulty."""
        if hosts:
            journal.note('HARMS', self.key, *hosts)

    def judge(self, done, host, needs_all_hosts=False):
        """Whether a command has succeeded. If not, there must be a reason."""
        if done.returncode != 0:
            others = [event for event in self.stage.played if event is not self and event.name in CONFLICTS.get(self.name, ())]
            is_refused = done.returncode == REFUSED and any(event.overlaps(self.begun - JOB_S, time.time()) for event in others)
            reason = 'command_refused' if is_refused else blame.for_command(host, self.begun, needs_all_hosts)
            excuses.demand(reason, self, f'ends with {done.returncode}:', done.stdout[-300:], since=self.begun)
        return done.returncode == 0

    def hold(self):
        self.stage.over.wait(self.hold_s)

    def insist(self, *words, host=None, good=(0,)):
        """As an operator who runs a command again until it works."""
        host = host or self.site.admin
        if not wait_for(PATIENCE_S, lambda: host.cairn(*words).returncode in good, 2):
            journal.finding('it never succeeds: cairn', *words, since=self.begun)

    def see_through(self, *words, host=None, good=(0,)):
        """For a command that moves data. Faults may hold it up for as long as the storm lasts."""
        while (host or self.site.admin).cairn(*words).returncode not in good:
            if self.stage.over.wait(2):
                self.insist(*words, host=host, good=good)
                return
