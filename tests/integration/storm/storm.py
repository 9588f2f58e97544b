"""The storm: workloads that are checked against a model, while faults and an operator's actions overlap. Run by storm.sh.

usage: storm.py TEST BUILD WORK NETWORK-PREFIX HOST=ADDRESS...

A new feature gets a row in WORKLOADS, FAULTS or ACTIONS. Four players play rows by lot: two play faults, and two actions.
The seed fixes what each player draws, not the timing.

    SEED, LENGTH (180 s), REPLICAS (2 or 3, by the seed), SHARDS (256)
    ONLY=kill,drain   draws only these rows
    EVENTS=...        plays only these events, again and again. A failure prints this line
    GENTLE=1          one short fault of a server at a time, and drains. No call may fail
"""
import collections, contextlib, os, random, re, signal, sys, threading, time, traceback

import excuses, journal, verdict
from actions import ACTIONS
from blame import AFTERMATH_S
from cluster import wait_for
from events import Busy, Event, Stage
from faults import FAULTS
from machines import Site, read_text
from workloads import DIRECTORIES, SYNC_QUOTA, QUOTA, WORKLOADS

DOWN_OUT_S = 12  # some faults last longer, and some shorter
ROWS = {row.play.__name__: row for row in FAULTS + ACTIONS}


def setting(name, default):
    return type(default)(os.environ.get(name) or default)


class Storm:
    def __init__(self, test, build, work, net, *addresses):
        self.test, self.reported = test, 0
        self.seed, self.length_s = setting('SEED', random.randrange(1, 1 << 20)), setting('LENGTH', 180)
        replicas = setting('REPLICAS', 2 + self.seed % 2)
        self.settings = f'SEED={self.seed} REPLICAS={replicas}'
        print(f'# seed={self.seed} replicas={replicas} length={self.length_s}', flush=True)
        journal.path = f'{work}/journal'
        self.site = Site(build, work, net, [word.split('=') for word in addresses], os.environ['BROKEN'])
        self.site.found(setting('SHARDS', 256), [('replicas', 'set', replicas, 'cairn:/'), ('config', 'set', 'down_out', f'{DOWN_OUT_S}s'),
                                                 ('mkdir', *(f'cairn:/{name}' for name in DIRECTORIES)),
                                                 ('quota', 'set', 'cairn:/quota', '--size', QUOTA),
                                                 ('quota', 'set', 'cairn:/synced', '--size', SYNC_QUOTA)])
        self.stage = Stage(self.site, replicas, bool(setting('GENTLE', 0)))
        excuses.is_gentle = self.stage.is_gentle
        self.workloads = self.stage.workloads = [kind(self.site, self.seed, *arguments) for kind, *arguments in WORKLOADS]
        self.first_usage, self.hung = {}, set()
        self.last_outage = 0  # when health last showed that calls have to wait

    # ---- the players ----

    def in_thread(self, function, *arguments):
        def guarded():
            try:
                function(*arguments)
            except Exception:
                journal.finding('the storm itself has failed:', traceback.format_exc(-3))

        thread = threading.Thread(target=guarded, daemon=True)
        thread.start()
        return thread

    def player(self, number, table):
        chance, only = random.Random(f'{self.seed} {number}'), [ROWS[name] for name in setting('ONLY', ','.join(ROWS)).split(',')]
        rows = [row for row in table if row in only and (row.is_gentle or not self.stage.is_gentle)]
        while rows and not self.stage.over.wait(chance.uniform(0.5, 3 if self.stage.is_gentle else 8)):
            self.stage.play(*chance.choices(rows, [row.weight for row in rows]), chance.randrange(1 << 20))

    def replay(self, words):
        """Each word is ROW/SEED@SECONDS."""
        def later(name, seed, delay_s):
            if not self.stage.over.wait(float(delay_s)):
                self.stage.play(ROWS[name], int(seed))

        while not self.stage.over.wait(AFTERMATH_S / 2):
            for thread in [self.in_thread(later, *re.split('[/@]', word)) for word in words]:
                thread.join()

    def rage(self):
        """no daemon ends, and no call lies or hangs, while faults and actions overlap"""
        if events := setting('EVENTS', '').split():
            players = [self.in_thread(self.replay, events)]
        else:
            tables = [FAULTS, ACTIONS] * (1 if self.stage.is_gentle else 2)
            players = [self.in_thread(self.player, number, table) for number, table in enumerate(tables)]
        wait_for(self.length_s, journal.findings, 2)  # later faults would only hide the cause
        self.stage.over.set()
        for player in players:
            player.join()

    # ---- watching ----

    def restart_ended(self):
        """As systemd does."""
        watcher = Event(self.stage, 'watch', 0)
        for host, program in self.site.daemons():
            with contextlib.suppress(Busy):
                if program in host.running and not host.pid(program):
                    watcher.claim((host, program))
                    if program in host.running and not host.pid(program):
                        journal.finding(f'the {program} of {host} has ended:', read_text(host.log(program))[-500:], since=time.time() - 5)
                        host.start(program)
                    watcher.release((host, program))

    def find_hangs(self):
        for workload in self.workloads:
            begun = workload.step_begun.value
            if begun and time.time() > max(begun, self.last_outage) + workload.hang_s and begun not in self.hung:
                self.hung.add(begun)
                workload.finding('a step hangs:', read_text(f'/proc/{workload.pid}/stack'), since=begun)

    def watch(self):
        last = []
        while True:
            time.sleep(3)
            self.restart_ended()
            self.find_hangs()
            lines = self.site.health()
            if (codes := ['NO_LEADER'] if lines is None else sorted({line.split()[0] for line in lines})) != last:
                journal.note('health', *codes or ['OK'])
            last = codes
            if {'NO_LEADER', 'UNAVAILABLE', 'WAITING'} & set(codes):
                self.last_outage = time.time()
            used = re.search(r"'bytes': (\d+)", str(self.site.ask('du', 'cairn:/quota', limit_s=3)))
            if used and int(used[1]) > QUOTA:
                journal.finding(f'{used[1]} bytes are below the quota', since=time.time() - 10)

    def usage(self):
        """(host, program) -> MiB of anonymous memory, descriptors"""
        return {(host, program): (int(re.search(r'RssAnon:\s*(\d+)', read_text(f'/proc/{pid}/status'))[1]) >> 10, len(os.listdir(f'/proc/{pid}/fd')))
                for host, program in self.site.daemons() if (pid := host.pid(program))}

    # ---- the test ----

    def warm_up(self):
        """the cluster is whole, and all workloads run"""
        verdict.expect('healthy at first', lambda: self.site.health() == [], self.site.health)
        for workload in self.workloads:
            workload.prepare()
        for workload in self.workloads:
            workload.start()
        verdict.expect('all at work', lambda: all(workload.steps.value >= 2 for workload in self.workloads))
        for (_, program), figures in self.usage().items():
            self.first_usage[program] = tuple(map(max, figures, self.first_usage.get(program, figures)))
        self.in_thread(self.watch)

    def explain(self, finding):
        print(f'# {journal.stamp(finding.until)} {finding.text}')
        events = [event for event in self.stage.played if event.overlaps(finding.since - AFTERMATH_S, finding.until)]
        if not finding.since or not events:
            return
        for event in events[:20]:
            print(f'#     {journal.stamp(event.begun)}, for {(event.ended or time.time()) - event.begun:.0f} s: {event}')
        words = ' '.join(f'{event.name}/{event.seed}@{event.begun - events[0].begun:.1f}' for event in events)
        print(f"#     only these again: {self.settings} EVENTS='{words}'")

    def step(self, function):
        try:
            function(self)
        except Exception:
            journal.finding('the storm itself has failed:', traceback.format_exc(-3))
        new = journal.findings()[self.reported:]
        self.reported += len(new)
        for finding in new[:5]:
            self.explain(finding)
        if len(new) > 5:
            print(f'# and {len(new) - 5} more in {journal.path}')
        print(f'{"not ok" if new else "ok"} {self.test}: {function.__doc__}', flush=True)

    def run(self):
        self.step(Storm.warm_up)
        for function in [] if self.reported else [Storm.rage, *verdict.CHECKS]:
            self.step(function)
        for function in [] if self.reported else verdict.LAST_CHECKS:
            self.step(function)
        played = collections.Counter(event.name for event in self.stage.played)
        print('# played:', ', '.join(f'{count} {name}' for name, count in sorted(played.items())))
        for workload in self.workloads:
            print(f'# {workload.name}: {workload.steps.value:.0f} steps, {workload.failures.value:.0f} failed, the slowest {workload.slowest_s.value:.1f} s')
        print(f'# comparisons of a snapshot with the history of a workload: {len(journal.lines("COMPARED"))}')
        counts = excuses.counts()
        for name, count in sorted(counts.items()):
            print(f'# excused {count} {name}: {excuses.EXCUSES[name].text}')
        print('# excused 0:', ', '.join(name for name in excuses.EXCUSES if name not in counts))
        if self.reported:
            print(f'# all of it again: {self.settings} LENGTH={self.length_s}')
        return 1 if self.reported else 0


if __name__ == '__main__':
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    status = Storm(*sys.argv[1:]).run()
    sys.stdout.flush()
    os._exit(status)  # a workload may hang in the kernel
