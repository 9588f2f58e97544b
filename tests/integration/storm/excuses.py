"""All that the oracle lets pass although it looks wrong, or although it cannot judge it. The storm prints how often it used each excuse.

The journal keeps the counts, so any process may call these functions. Times are those of time.time()."""
import collections

import journal

AFTERMATH_S = 20  # a fault that has ended so long ago may still have effects

# is_gentle: it also holds with one short fault at a time. Otherwise its use there is a finding.
Excuse = collections.namedtuple('Excuse', 'text is_gentle', defaults=[False])
EXCUSES = {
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
    'garbage_of_tries': Excuse('a part stays of a try to cool that has failed; the inventory takes ten minutes', True),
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
