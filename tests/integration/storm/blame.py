"""Which hosts have had a fault, and so which calls and commands may fail. P5 promises that none does while one server is affected.

All is read from the journal, so any process may ask. Times are those of time.time()."""
import errno, math, re

import journal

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


def for_call(hosts, since, error=None):
    """The excuse for a call on one of these hosts that has failed since then, or None. `error` is its errno, if it has one."""
    if error == errno.ENOSPC:
        return 'no_space' if has_event('fill/', since) else None
    if error in NEVER_BY_A_FAULT:
        return None
    names = faulty(since)
    servers = set(filter(is_server, names))
    if names & set(map(str, hosts)):
        return 'faulty_client'
    if len(servers) > 1:
        return 'two_servers'
    if error is None and has_event('fill/', since):
        return 'no_space'
    return 'rot_while_alone' if servers and error in (None, errno.EIO) and journal.events('rot/') else None


def for_command(host, since, needs_all_hosts):
    """The same for a command."""
    return for_call([host], since) or ('command_needs_host' if needs_all_hosts and faulty(since) else None)
