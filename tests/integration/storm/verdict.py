"""What must hold after the storm. Each function of CHECKS and LAST_CHECKS is one step of the test; it writes findings to the journal."""
import contextlib, glob, json, os, re, subprocess, time

import blame, chunk_files, excuses, journal
from cluster import wait_for
from events import PATIENCE_S
from machines import CHUNK, META, MOUNT, read_text
from workloads import Sparse, Sync, trash

CALM_S = 8           # of work in the healed cluster
SILENT_MS = 4000     # a leader that has not heard a mount for so long ends its session for that reason
WAITING_S = 30       # or if the mount has kept another client waiting for so long
UNCOMMITTED_MAX = 10  # chunks of a lost session; the inventory takes ten minutes to remove them
REFUSED_MAX = 40     # the same for puts that the quota has refused: one run of the tool has so many under way
RECONNECT_S = 10     # after a fault of its own, a mount may be silent for so long
DELETES_S = 5        # for the last deletes after a purge
PART_INDEX = 1 << 20  # the least index in the id of a part
UNSTABLE_S, ELECTIONS_USUAL = 310, 5  # health warns of more elections within five minutes
BROKEN_PATH_S = 600  # and of a path for so long at most
DAMAGED = 1          # the tool's exit code
NEVER = r'|meta\.differs|fsck\.findings'


def expect(what, condition, why=str, within_s=PATIENCE_S):
    begun = time.time()
    if is_met := wait_for(within_s, condition, 1):
        journal.note(f'{what}: after {time.time() - begun:.0f} s')
    else:
        journal.finding(f'not within {within_s} s: {what};', why())
    return is_met


def must(s, *words):
    done = s.site.servers[0].cairn(*words, limit_s=PATIENCE_S)
    if done.returncode != 0:
        journal.finding('cairn', *words, f'ends with {done.returncode}:', done.stdout)


def logs(s, program):
    return ''.join(read_text(host.log(program)) for host in s.site.hosts)


def may_have_lost_unsynced(s):
    return not s.stage.is_gentle and s.stage.has_played('blackout', 'power_cut')


def staying_lines(s):
    """Patterns of the warnings that stay by design: while a quota is full, for some minutes, or until an operator accepts the disk."""
    elections = [stamp for stamp in re.findall(r'^(\S+) .*leader\.ready ', logs(s, META), re.M) if journal.moment(stamp) > time.time() - UNSTABLE_S]
    return [r'QUOTA +/(quota|synced) ', *['LEADER_UNSTABLE'] * (len(elections) > ELECTIONS_USUAL),
            *['BROKEN_PATH'] * bool(blame.faulty(time.time() - BROKEN_PATH_S)),
            *['TRASH_SHORT'] * (s.stage.has_played('fill') and 'trash.short' in logs(s, META)),
            *['TORN_WRITES'] * ('chunk.unverified' in logs(s, CHUNK)),
            *(rf'ROTTING .*\b{server}\b' for server in set(s.stage.rotted.values()))]


def expect_health(s, what, *also):
    def is_healthy():
        nonlocal lines
        lines = s.site.health()
        if any(line.startswith('CHECK_DUE') for line in lines or []):
            s.site.metas()[0].cairn('damage', 'ls', '--if-due')  # as cairn-check.timer does each hour
        return lines is not None and all(re.match('|'.join([*staying_lines(s), *also]), line) for line in lines)

    lines = None
    if expect(what, is_healthy, lambda: lines):
        for line in lines:
            excuses.grant('health_warns', line)


def heals(s):
    """the cluster heals without an operator"""
    expect_health(s, 'healthy')


def works(s):
    """no call fails in the healed cluster, and none hangs"""
    def wait_for_steps(count):
        goals = [(workload, workload.steps.value + count) for workload in s.workloads]
        expect('each workload goes on', lambda: all(workload.steps.value >= goal for workload, goal in goals),
               lambda: [workload.name for workload, goal in goals if workload.steps.value < goal])

    wait_for_steps(2)  # a descriptor reports an old error once
    before, since = [0 if s.stage.is_gentle else workload.failures.value for workload in s.workloads], time.time()
    time.sleep(CALM_S)
    for workload, failures in zip(s.workloads, before):
        workload.stopping.set()
        if workload.failures.value > failures:
            workload.finding(f'{workload.failures.value - failures:.0f} steps have failed', since=0 if s.stage.is_gentle else since)
    for workload in s.workloads:
        if not workload.stopped.wait(workload.hang_s):
            workload.finding('it does not stop')


def jobs_end(s):
    """all jobs end"""
    expect('no job is left', lambda: s.site.jobs() == [], s.site.jobs)


def data_is_there(s):
    """every synced byte is there, on both hosts and with empty caches, and the trash has kept what was removed"""
    for client in s.site.clients:
        if not client.unmount():
            if any(workload.failures.value for workload in s.workloads) or 'changes.lost' in read_text(client.log(MOUNT)):
                excuses.grant('unmount_failed', client)
            else:
                journal.finding(client, 'cannot unmount')
        expect(f'the mount of {client} ends', lambda: not client.pid(MOUNT))
        client.start()
    for workload in s.workloads:
        workload.verifying.set()
    for workload in s.workloads:
        workload.join(PATIENCE_S)
        if workload.exitcode != 0:
            workload.finding('its check has hung or crashed')


def damaged_files(s):
    done = s.site.servers[0].cairn('damage', 'ls', '-o', 'json', limit_s=PATIENCE_S)
    if done.returncode not in (0, DAMAGED):
        raise RuntimeError(f'cairn damage ls ends with {done.returncode}: {done.stdout[-400:]}')
    return json.JSONDecoder().raw_decode(done.stdout, done.stdout.index('{'))[0]['damaged']


def nothing_is_damaged(s):
    """a scrub finds no damage, also not in the trash or in a snapshot"""
    done = s.site.servers[0].cairn('scrub', '--wait', limit_s=PATIENCE_S)
    found = damaged_files(s)
    if done.returncode != (DAMAGED if found else 0):
        journal.finding(f'cairn scrub --wait ends with {done.returncode}:', done.stdout)
    for damaged in found:
        journal.finding('a file is damaged:', damaged, since=damaged['mtime_ns'] / 1e9)


def snapshots_go(s):
    """a snapshot can be taken, and removing all leaves no saved row"""
    must(s, 'snapshot', 'create', 'cairn:/', 'last')
    must(s, 'fsck')
    for snapshot in s.site.ask('snapshot', 'ls')['snapshots']:
        must(s, 'snapshot', 'rm', f'cairn:{snapshot["path"]}', snapshot['name'], '--yes')
    expect('no saved row', lambda: (s.site.ask('fsck') or {}).get('saved_rows') == 0)


def files_below(s, directory):
    """The status of each file, and the number of directories."""
    walk = list(os.walk(f'{s.site.admin.mount}/{directory}'))
    return [os.stat(f'{parent}/{name}') for parent, _, names in walk for name in names], len(walk) - 1


def give_up_damaged(s):
    """Removes and purges the files that nothing_is_damaged has excused, and no others."""
    found = damaged_files(s)
    for damaged in found:
        if not damaged['in_trash']:
            os.unlink(s.site.admin.mount + damaged['path'])
    subprocess.run(['sync', s.site.admin.mount], check=True)
    for entry in trash.entries(s.site):
        if entry['inode'] in {damaged['inode'] for damaged in found}:
            must(s, 'trash', 'purge', 'cairn:/', '--id', entry['id'], '--yes')


def copies_are_equal(s):
    """all files, also those in the trash, have whole and equal copies, and health is OK"""
    def is_uncommitted(text):
        inode, index = (int(part, 16) for part in re.search(r'/([0-9a-f]+)\.([0-9a-f]+)\.[0-9a-f]+\b', text).groups())
        return index * Sparse.CHUNK >= sizes[inode]

    def are_equal():
        nonlocal wrong
        try:  # space_returns judges the chunks that no file has
            wrong = [text for text in chunk_files.compare(s.site.work, sizes)[1] if 'no file has it' not in text]
        except OSError as error:  # a copy has moved
            wrong = [str(error)]
            return False
        return all(map(is_uncommitted, wrong))

    give_up_damaged(s)
    must(s, 'damage', 'ls')
    sizes = {entry['inode']: entry['size'] for entry in trash.entries(s.site) if not entry['lost']}
    sizes |= {status.st_ino: status.st_size for status in files_below(s, '')[0]}
    wrong = []
    if expect('equal copies', are_equal, lambda: wrong[:6]):
        excuses.grant('uncommitted_chunk', *wrong, count=len(wrong))
    expect_health(s, 'healthy after the scrub')


def sums_are_right(s):
    """the sums are those of a recount"""
    def sums():
        said = s.site.ask('du', f'cairn:/{directory}')
        said = said[0] if isinstance(said, list) else said or {}
        return [said.get(key) for key in ('bytes', 'files', 'directories')]

    for directory in '', 'quota':
        files, directories = files_below(s, directory)
        counted = [sum(status.st_size for status in files), len(files), directories]
        expect(f'the sums of /{directory}', lambda: sums() == counted, lambda: f'{sums()}, counted {counted}', 20)


def metadata_is_whole(s):
    """fsck finds nothing on any metaserver"""
    for server in s.site.metas():
        expect(f'{server} leads', lambda: s.site.admin.cairn('meta', 'transfer', f'm{server.meta_number}').returncode == 0)
        must(s, 'fsck')


def garbage(s):
    """The chunks of removed files, and those of an earlier generation."""
    inodes = {status.st_ino for status in files_below(s, '')[0]}
    ids = {chunk: [int(part, 16) for part in chunk[1].split('.')] for chunk in chunk_files.everything(s.site.work)}
    newest = {(inode, index): generation for inode, index, generation in sorted(ids.values())}
    return {chunk for chunk, (inode, index, generation) in ids.items() if inode not in inodes or generation < newest[inode, index]}


def nameless_puts(s):
    """The garbage that has the size of a file that the tool puts."""
    found, places = set(), chunk_files.everything(s.site.work)
    for chunk in garbage(s) & places.keys():
        with contextlib.suppress(OSError):  # deleted meanwhile
            if chunk_files.Chunk(places[chunk][0][1]).length in Sync.PUT_SIZES:
                found.add(chunk)
    return found


def parts_of_tries(s):
    """The parts of chunks that have not become cold: those with replicas, with a successor, without a file, or alone."""
    inodes = {status.st_ino for status in files_below(s, '')[0]} | {entry['inode'] for entry in trash.entries(s.site)}
    ids = {chunk: [int(part, 16) for part in chunk[1].split('.')] for chunk in chunk_files.everything(s.site.work)}
    newest = {(inode, index % PART_INDEX): generation for inode, index, generation in sorted(ids.values(), key=lambda id: id[2])}
    stripes = [(inode, index % PART_INDEX, generation) for inode, index, generation in ids.values() if index >= PART_INDEX]
    return {chunk for chunk, (inode, index, generation) in ids.items() if index >= PART_INDEX and
            (inode not in inodes or generation < newest[inode, index % PART_INDEX] or stripes.count((inode, index % PART_INDEX, generation)) == 1 or
             [inode, index % PART_INDEX, generation] in ids.values())}


def space_returns(s):
    """removing everything gives the space back, and health is OK"""
    def is_back():
        nonlocal left
        found = set(chunk_files.everything(s.site.work))
        chunks = found - tried
        refused = chunks & puts - revived if len(chunks & puts - revived) <= REFUSED_MAX else set()
        left = {'garbage_of_tries': found & tried, 'garbage_revived': chunks & revived,
                'garbage_of_puts': refused, 'garbage_of_sessions': chunks - revived - refused}
        return len(left['garbage_of_sessions']) <= uncommitted_max

    left = {}
    # Deletes are not flushed. A power cut brings the last ones back, and the inventory takes ten minutes to remove them.
    revived = garbage(s) if may_have_lost_unsynced(s) else set()
    puts, tried = nameless_puts(s), parts_of_tries(s)
    mount = s.site.admin.mount
    if subprocess.run(['rm', '-r', *glob.glob(f'{mount}/*')]).returncode != 0 or subprocess.run(['sync', mount]).returncode != 0:
        journal.finding('rm -r has failed')
    must(s, 'trash', 'purge', 'cairn:/', '--yes')
    uncommitted_max = UNCOMMITTED_MAX * logs(s, META).count('session.expired')
    if expect('the chunks are deleted', is_back, lambda: sorted(left['garbage_of_sessions'])[:9]):
        wait_for(DELETES_S, lambda: is_back() and not any(left.values()), 1)  # so that the counts have no delete that is under way
        for excuse, chunks in left.items():
            excuses.grant(excuse, *sorted(chunks)[:9], count=len(chunks))
    expect('no shared chunk', lambda: (s.site.ask('fsck') or {}).get('shared_chunks') == 0)
    must(s, 'fsck')
    expect_health(s, 'healthy and empty')


def nothing_has_grown(s):
    """no daemon keeps memory or descriptors"""
    def grown():
        return [f'the {program} of {host}: {before} -> {now} (MiB, descriptors)'
                for (host, program), now in s.usage().items() for before in [s.first_usage[program]]
                if now[0] > 2 * before[0] + 64 or now[1] > before[1] + 1200]

    journal.note('usage', s.first_usage, '->', s.usage())
    expect('memory and descriptors', lambda: not grown(), grown, 60)


def sessions_stay(s):
    """no mount that could reach the leader has lost its session"""
    expired = (r'^(\S+) .*session\.expired session=(\d+) silent_ms=(\d+)\n'
               r'(?=(?:(?!.*raft\.role).*\n)*?.*session\.ended session=\2 name="(\w+)")')
    begun = re.findall(r'^(\S+) .*session\.begun session=(\d+) name="(\w+)" mount="/', logs(s, META), re.M)
    for stamp, session, silent_ms, name in re.findall(expired, logs(s, META), re.M):  # a deposed leader's verdict has no effect
        until = journal.moment(stamp)
        since = until - int(silent_ms) / 1000
        is_isolated = any(name in map(str, event.isolated) and event.overlaps(since - RECONNECT_S, until) for event in s.stage.played)
        # The session of a killed mount outlives it for as long as there is no leader.
        is_replaced = any(other == name and int(number) > int(session) and journal.moment(at) < since for at, number, other in begun)
        text = f'{name} has lost session {session} after {silent_ms} ms of silence'
        if is_isolated:
            excuses.grant('session_isolated', text)
        elif is_replaced:
            excuses.grant('session_replaced', text)
        elif int(silent_ms) <= SILENT_MS and blame.faulty(until - WAITING_S):
            excuses.grant('session_not_silent', text)
        else:
            journal.finding(text, since=since, until=until)


def logs_are_clean(s):
    """no daemon has met a broken invariant"""
    for path in glob.glob(f'{s.site.work}/*/*.log'):
        for line in list(filter(re.compile(s.site.broken + NEVER).search, read_text(path).splitlines()))[:3]:
            journal.finding(f'{os.path.relpath(path, s.site.work)}: {line}')


def excuses_are_rare(s):
    """no excuse was needed more often than its ceiling allows"""
    for name, count in excuses.excess(s.length_s).items():
        journal.finding(f'{count} times {name}: {excuses.EXCUSES[name].text}')


CHECKS = [sessions_stay, heals, works, jobs_end, data_is_there, nothing_is_damaged, logs_are_clean]
# These remove files. After a finding they do not run, so that the disks show its cause.
LAST_CHECKS = [snapshots_go, copies_are_equal, sums_are_right, metadata_is_whole, space_returns, nothing_has_grown, logs_are_clean, excuses_are_rare]
