"""All that the oracle lets pass although it looks wrong, or although it cannot judge it. The storm prints how often it used each excuse.

The journal keeps the counts, so any process may call these functions."""
import collections, math

import journal

CEILING_S = 600
FAILURES, SEMANTICS, PLACEMENT = 'docs/guide/failures.md', 'docs/reference/semantics.md', 'docs/internals/placement.md'

# ceiling: the most uses in CEILING_S of a storm, or in a shorter one. quotation: the sentence of the document that promises no more.
# is_gentle: it also holds with one short fault at a time. Otherwise its use there is a finding.
Excuse = collections.namedtuple('Excuse', 'ceiling text document quotation is_gentle', defaults=[False])
EXCUSES = {
    'lost_session': Excuse(600, 'a call has failed after its mount had died, or had lost its session',
                           SEMANTICS, 'Calls that depend on the old session fail with EIO or ESTALE'),
    'faulty_client': Excuse(200, 'a command has failed while its own host had a fault',
                            FAILURES, 'If a client is cut off from the servers, or is stalled'),
    'two_servers': Excuse(200, 'a command has failed while two servers had faults',
                          FAILURES, 'the failure of any two servers makes some files unavailable'),
    'no_space': Excuse(50, 'a call or a command has failed while a disk was filled',
                       SEMANTICS, 'ENOSPC can be reported as late as `fsync` or `close`'),
    'rot_while_alone': Excuse(20, 'a call has failed after bit rot, while a server had a fault',
                              SEMANTICS, 'It fails with EIO if all of them are damaged or lost'),
    'old_error': Excuse(50, 'a step has failed, because its files had to report the failure of the step before',
                        SEMANTICS, 'The mount drops data that it cannot write, and only fsync clears the error'),
    'command_needs_host': Excuse(30, 'a command that needs each server or mount has failed while one had a fault',
                                 FAILURES, 'A command that involves the failed server, or that would add to the risk, is refused', True),
    'command_refused': Excuse(30, 'a command was refused beside another action, or beside the job of one',
                              'docs/reference/man/cairn.1', 'Commands check what they can before they change anything', True),
    'trash_evicted': Excuse(500, 'a removed file has lost its data: a chunkserver\'s disk was filled meanwhile, and the leader logged trash.short',
                            'docs/guide/trash.md', 'Files that were purged early to free space'),
    'trash_capped': Excuse(500, 'a removed name has left the trash: a metaserver\'s disk was filled meanwhile, and the leader logged trash.short',
                           'docs/internals/trash.md', 'the database grows while the metaservers have little space'),
    'quota_refused': Excuse(600, 'EDQUOT below the small quota, which may come early',
                            SEMANTICS, 'A call can get EDQUOT early while a mount that wrote under the quota is silent', True),
    'database_busy': Excuse(30, 'SQLite did not get its lock within 30 s, while a host had a fault',
                            SEMANTICS, 'While its writes make progress, or data is unavailable, the session stays', True),
    'database_unreadable': Excuse(10, 'SQLite calls its database malformed, and reads of it fail',
                                  SEMANTICS, 'A read tries every in-sync replica'),
    'unmount_failed': Excuse(2, 'an unmount reports lost data, and calls had failed or the mount had logged changes.lost',
                             SEMANTICS, 'it is reported by the fsync of a directory that is opened later, or otherwise by the unmount'),
    'health_warns': Excuse(30, 'a line of health stays by design; verdict.staying_lines has the conditions',
                           'docs/guide/health.md', 'stays until you change the layout. A warning about a past event, such as ROTTING or TRASH_SHORT, stays until it expires', True),
    'uncommitted_chunk': Excuse(10, 'the copies of a chunk beyond the end of its file are not whole or equal',
                                PLACEMENT, 'uncommitted chunk of a live file stays until the file is removed or truncated'),
    'garbage_revived': Excuse(500, 'a chunk stays that was garbage before, and a power cut may have undone its delete',
                              PLACEMENT, 'The delete queue misses chunks that were never committed, came back in a power cut'),
    'garbage_of_puts': Excuse(40, 'a chunk stays that has the size of a put, which the quota may have refused',
                              PLACEMENT, 'The delete queue misses chunks that were never committed', True),
    'garbage_of_tries': Excuse(100, 'a part stays of a try to cool that has failed; the inventory takes ten minutes',
                               PLACEMENT, 'The target quarantines a chunk through its core after two verdicts at least ten minutes apart', True),
    'garbage_of_sessions': Excuse(100, 'a chunk stays that an expired session may have left uncommitted',
                                  PLACEMENT, 'The delete queue misses chunks that were never committed', True),
    'session_isolated': Excuse(40, 'a mount has lost its session during a fault of its own',
                               SEMANTICS, 'is silent, and another client wants a file that it is writing', True),
    'session_replaced': Excuse(10, 'the session of a killed mount has expired after its successor began',
                               SEMANTICS, 'has closed its connection, as a killed process does', True),
    'session_not_silent': Excuse(10, 'a mount that kept another client waiting during a fault has lost its session',
                                 SEMANTICS, 'is not silent, but keeps another client waiting', True),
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


def demand(name, *words, since):
    """Grants the excuse. None is a finding."""
    if name:
        grant(name, *words)
    else:
        journal.finding('no fault explains this:', *words, since=since)


def counts():
    found = collections.Counter()
    for _, text in journal.lines('EXCUSED'):
        name, count = text.split()[:2]
        found[name] += int(count)
    return found


def excess(length_s):
    """The excuses that a storm of this length has used too often."""
    return {name: count for name, count in counts().items() if count > EXCUSES[name].ceiling * math.ceil(length_s / CEILING_S)}
