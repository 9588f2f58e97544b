"""All that the oracle lets pass although it looks wrong, or although it cannot judge it. The storm prints how often it used each excuse.

The journal keeps the counts, so any process may call these functions. Times are those of time.time()."""
import collections

import journal

UNSYNCED_S = 60   # after a failed call the mount may still send the data, and a chunkserver flushes it 5 s later
AFTERMATH_S = 20  # a fault that has ended so long ago may still have effects
CLOCK_S = 1       # the times of files lag behind the clock

# is_gentle: it also holds with one short fault at a time. Otherwise its use there is a finding.
Excuse = collections.namedtuple('Excuse', 'text is_gentle', defaults=[False])
EXCUSES = {
    'lost_unsynced': Excuse('a file has lost bytes: a step wrote it and did not finish, and a power cut followed'),
    'lost_in_snapshot': Excuse('a file in a snapshot has lost bytes: it was being written at that moment, and a power cut followed'),
    'trash_evicted': Excuse('a removed file has lost its data: a chunkserver\'s disk was filled meanwhile, and the leader logged trash.short'),
    'trash_capped': Excuse('a removed name has left the trash: a metaserver\'s disk was filled meanwhile, and the leader logged trash.short'),
    'snapshot_failed': Excuse('a snapshot was not taken or removed during a fault or an action', True),
    'snapshot_not_compared': Excuse('a snapshot has the files of a workload that keeps no history', True),
    'command_failed': Excuse('a command of an action has failed, and is not run again', True),
    'quota_refused': Excuse('EDQUOT below the small quota, which may come early', True),
    'database_busy': Excuse('SQLite did not get its lock within 30 s', True),
    'database_unreadable': Excuse('SQLite calls its database malformed, and reads of it fail or time out'),
    'unmount_failed': Excuse('an unmount reports lost data, and calls had failed or the mount had logged changes.lost'),
    'health_warns': Excuse('a line of health stays by design; verdict.staying_lines has the conditions', True),
    'uncommitted_chunk': Excuse('the copies of a chunk beyond the end of its file are not whole or equal'),
    'garbage_revived': Excuse('a chunk stays that was garbage before, and a power cut may have undone its delete'),
    'garbage_of_puts': Excuse('a chunk stays that has the size of a put, which the quota may have refused', True),
    'garbage_of_sessions': Excuse('a chunk stays that an expired session may have left uncommitted', True),
    'session_isolated': Excuse('a mount has lost its session during a fault of its own', True),
    'session_replaced': Excuse('the session of a killed mount has expired after its successor began', True),
    'session_not_silent': Excuse('a session has expired although the leader heard it, as when it keeps another client waiting', True),
}
is_gentle = False  # set before the first workload starts


def grant(name, *words, count=1):
    """Counts a use of the excuse. The caller has checked its conditions. The words say what was excused."""
    if not count:
        return
    if not EXCUSES[name].is_gentle and is_gentle:
        journal.finding(f'one short fault does not allow {name}:', *words)
    else:
        journal.note('EXCUSED', name, count, *words)


def counts():
    found = collections.Counter()
    for _, text in journal.lines('EXCUSED'):
        name, count = text.split()[:2]
        found[name] += int(count)
    return found


def has_event(pattern, since, until):
    """Whether an event has run in that time. The pattern matches its start, such as 'fill/7 disk of c1'."""
    return any(begun <= until and ended >= since for begun, ended in journal.events(pattern))


def has_power_cut_after(since, until):
    """Whether a power cut may have taken what was written in that time, and not synced."""
    return has_event('(power_cut|blackout)/', since, until + UNSYNCED_S)


def note_unfinished(directory, begun):
    """A step in this directory ends now by an error or a refusal. It may leave data that it has not synced."""
    journal.note('UNFINISHED', directory, journal.stamp(begun))


def unfinished_steps(directory, moment):
    """The start and the end of those that ran in this directory at that moment."""
    steps = [(journal.moment(text.split()[1]), ended) for ended, text in journal.lines('UNFINISHED') if text.split()[0] == directory]
    return [(begun, ended) for begun, ended in steps if begun - CLOCK_S <= moment <= ended + CLOCK_S]


def may_be_lost(directory, written):
    """The condition of lost_unsynced, for a file in this directory that was written at that moment."""
    return any(has_power_cut_after(*step) for step in unfinished_steps(directory, written))
