"""The storm's journal: one line for each event, failed call and finding. All processes append to it.

Its times are UTC, as in the daemons' logs."""
import collections, datetime, time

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


def findings():
    with open(path) as file:
        rows = [line.rstrip('\n').split(' ', 4) for line in file]
    return [Finding(moment(row[2]), moment(row[3]), row[4]) for row in rows if row[1] == 'FINDING']
