"""Which hosts have had a fault, and so which calls and commands may fail. P5 promises that none does while one server is affected.
A call on a mount waits for the servers, however many are affected.

All is read from the journal and the logs, so any process may ask. Times are those of time.time()."""
import errno, math, re

import journal
from machines import MOUNT, read_text

AFTERMATH_S = 20  # a fault that has ended so long ago may still have effects
NEVER_BY_A_FAULT = (errno.EACCES, errno.EPERM, errno.EINVAL, errno.EISDIR, errno.ENOTDIR, errno.EROFS, errno.EXDEV)
MISSES_COPIES = re.compile('NO_LEADER|UNDER_REPLICATED|UNAVAILABLE|WAITING|_DOWN')  # codes of health


def recovered(lines, since):
    """The first time from then on at which these lines of health showed all copies."""
    latest = [text for at, text in lines if at <= since][-1:]
    if not any(map(MISSES_COPIES.search, latest)):
        return since
    return next((at for at, text in lines if at > since and not MISSES_COPIES.search(text)), math.inf)


def faulty(since):
    """The names of the hosts that an event has harmed since then. A server counts until its shards have recovered."""
    found, health = set(), journal.lines('health')
    for _, ended, hosts in journal.harms():
        ended += AFTERMATH_S
        found |= {host for host in hosts if (recovered(health, ended) if is_server(host) else ended) >= since}
    return found


def is_server(name):
    return name.startswith('c')


def has_event(pattern, since):
    """Whether an event has run since then. The pattern matches its start, such as 'fill/7 disk of c1'."""
    return any(ended + AFTERMATH_S >= since for _, ended in journal.events(pattern))


def has_lost_session(client, since):
    """Whether its mount has died or lost its session since then. The errors of that may come when the shards have recovered."""
    ends = [ended for _, ended in journal.events(rf'(kill/\d+ mount|crash_mount/\d+) of {client}$')]
    ends += map(journal.moment, re.findall(r'^(\S+) .*session\.lost', read_text(client.log(MOUNT)), re.M))
    health = journal.lines('health')
    return any(recovered(health, ended + AFTERMATH_S) >= since for ended in ends)


def for_rot(since):
    return 'rot_while_alone' if any(map(is_server, faulty(since))) and journal.events('rot/') else None


def for_call(clients, since, error):
    """The excuse for a call on the mount of one of these clients that has failed since then with this errno, or None."""
    if error == errno.ENOSPC:
        return 'no_space' if has_event('fill/', since) else None
    if error in NEVER_BY_A_FAULT:
        return None
    if any(has_lost_session(client, since) for client in clients):
        return 'lost_session'
    return for_rot(since) if error == errno.EIO else None


def for_command(host, since, needs_all_hosts=False):
    """The same for a command. It has a timeout, and sends no data again."""
    names = faulty(since)
    if str(host) in names:
        return 'faulty_client'
    if sum(map(is_server, names)) > 1:
        return 'two_servers'
    if has_event('fill/', since):
        return 'no_space'
    return for_rot(since) or ('command_needs_host' if needs_all_hosts and names else None)
