"""The storm's journal: one line for each event, failed call and finding. All processes append to it.

Its times are UTC, as in the daemons' logs."""
import collections, datetime, math, re, time

Finding = collections.namedtuple('Finding', 'since until text')
path = None  # set before the first line


def stamp(moment):
    return datetime.datetime.fromtimestamp(moment, datetime.timezone.utc).isoformat(timespec='milliseconds')


def moment(stamp_text):
    return datetime.datetime.fromisoformat(stamp_text).timestamp()


def note(*words):
    with open(path, 'a') as file:
        file.write(f'{stamp(time.time())} {" ".join(map(str, words))}'.replace('\n', ' | ')[:1500] + '\n')


def finding(*words, since=0, until=None):
    """A broken promise. It held at `since`, and did not at `until`, which is now unless given."""
    note('FINDING', stamp(since), stamp(until or time.time()), *words)


def lines(kind):
    """(time, text) of the lines whose first word is `kind`."""
    with open(path) as file:
        return [(moment(at), text) for at, text in re.findall(rf'^(\S+) {kind} (.*)\n', file.read(), re.M)]


def findings():
    rows = [text.split(' ', 2) for _, text in lines('FINDING')]
    return [Finding(moment(since), moment(until), text) for since, until, text in rows]


def events(pattern):
    """The start and the end of each event whose text begins with this pattern. The end of one that still runs is infinite."""
    begins, ends = lines('BEGINS'), lines('ends')
    return [(begun, next((ended for ended, other in ends if other == text and ended >= begun), math.inf))
            for begun, text in begins if re.match(pattern, text)]


def harms():
    """For each event that harms hosts: its start, its end, and their names."""
    ends = {text.split()[0]: at for at, text in lines('SPARES')}
    return [(at, ends.get(key, math.inf), hosts) for at, text in lines('HARMS') for key, *hosts in [text.split()]]
