"""The oracle of the trash: a removed file stays there, unless a disk was full after its removal."""
import errno, re

import blame, excuses, journal
from machines import META, read_text
from .base import CommandFailed, Expected

NOT_FOUND = 3   # the tool's exit code
FILL_S = 60     # the leader logs a cap of the names once, and it lasts as long as the fill
# The excuse -> the disk that must have been filled, and what the leader must have logged.
SHORTAGES = {'trash_evicted': ('disk', 'free space is low'), 'trash_capped': ('system', 'the metaservers are low on space')}


def judge_loss(workload, excuse, removed, *words):
    """The trash has given up a file that was removed at that time."""
    disk, message = SHORTAGES[excuse]
    stamps = [stamp for server in workload.site.servers for stamp in re.findall(rf'^(\S+) .*trash\.short .*{message}', read_text(server.log(META)), re.M)]
    if (blame.has_event(rf'fill/\d+ {disk} ', removed) and
            any(journal.moment(stamp) > removed - FILL_S for stamp in stamps)):
        excuses.grant(excuse, f'{workload.name}:', *words)
    else:
        workload.finding('the trash has not kept', *words, since=removed)


def restore(workload, client, name, removed):
    """Undoes a removal of that time. Raises Expected if the trash has not kept all of it, and OSError if the command fails otherwise."""
    done = client.cairn('trash', 'restore', workload.path(client, name), limit_s=workload.hang_s, is_quiet=True)
    is_evicted = 'incomplete; purged early' in done.stdout
    is_gone = (done.returncode == NOT_FOUND and client.is_mounted()) or re.search('incomplete(; already expired|, because)', done.stdout)
    if is_evicted:
        judge_loss(workload, 'trash_evicted', removed, name, done.stdout)
    if is_gone:
        judge_loss(workload, 'trash_capped', removed, name, done.stdout)
    if is_evicted or is_gone:
        raise Expected
    if done.returncode != 0:
        raise CommandFailed(client, errno.EDQUOT if 'would exceed the quota' in done.stdout else errno.EIO, f'trash restore: {done.stdout}')


def entries(site, directory=''):
    """The rows of the trash below that directory, the oldest first."""
    listing = site.ask('trash', 'ls', f'cairn:/{directory}', limit_s=120)
    if listing is None:
        raise CommandFailed(site.admin, errno.EIO, 'trash ls has failed')
    return listing['entries']


def verify(workload, files):
    """After the storm. `files` is name -> (size, when it was removed). verdict.nothing_is_damaged checks their bytes."""
    newest = {entry['path']: entry for entry in entries(workload.site, workload.directory) if not entry['replaced']}
    for name, (size, removed) in files.items():
        entry = newest.get(f'cairn:/{workload.directory}/{name}')
        if not entry or entry['lost']:
            judge_loss(workload, 'trash_evicted' if entry else 'trash_capped', removed, name)
        elif entry['size'] != size:
            workload.finding(f'{name} has {entry["size"]} bytes in the trash, and not {size}', since=removed)
