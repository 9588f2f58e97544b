"""What must hold after the storm. Each function of CHECKS and LAST_CHECKS is one step of the test; it writes findings to the journal."""
import contextlib, glob, os, re, subprocess, time

import chunk_files, journal
from cluster import wait_for
from events import PATIENCE_S
from machines import META, MOUNT, read_text
from workloads import Mirror

CALM_S = 8           # of work in the healed cluster
SILENT_MS = 4000     # a leader that has not heard a mount for so long ends its session for that reason
UNCOMMITTED_MAX = 10  # chunks of a lost session; the inventory takes ten minutes to remove them
REFUSED_MAX = 40     # the same for puts that the quota has refused: one run of the tool has so many under way
RECONNECT_S = 10     # after a fault of its own, a mount may be silent for so long
NEVER = r'|meta\.differs|fsck\.findings'


def expect(what, condition, why=str, within_s=PATIENCE_S):
    begun = time.time()
    if wait_for(within_s, condition, 1):
        journal.note(f'{what}: after {time.time() - begun:.0f} s')
    else:
        journal.finding(f'not within {within_s} s: {what};', why())


def must(s, *words):
    done = s.site.servers[0].cairn(*words, limit_s=PATIENCE_S)
    if done.returncode != 0:
        journal.finding('cairn', *words, f'ends with {done.returncode}:', done.stdout)


def logs(s, program):
    return ''.join(read_text(host.log(program)) for host in s.site.hosts)


def may_have_lost_unsynced(s):
    """Then health rightly says LOST, until the workloads have removed these files."""
    return not s.stage.is_gentle and s.stage.has_played('blackout', 'power_cut')


def is_healthy(s, *also):
    """Some warnings stay by design: while the quota is full, for an hour, or until an operator accepts the disk."""
    staying = ['QUOTA', 'BROKEN_PATH', *also, *['TRASH_SHORT'] * s.stage.has_played('fill'),
               *(rf'ROTTING .*\b{server}\b' for server in set(s.stage.rotted.values()))]
    lines = s.site.health()
    if any(line.startswith('CHECK_DUE') for line in lines or []):
        s.site.metas()[0].cairn('damage', 'ls', '--if-due')  # as cairn-check.timer does each hour
    return lines is not None and all(re.match('|'.join(staying), line) for line in lines)


def heals(s):
    """the cluster heals without an operator"""
    expect('healthy', lambda: is_healthy(s, *['LOST', 'DAMAGED'] * may_have_lost_unsynced(s)), s.site.health)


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
    """every synced byte is there, on both hosts and with cold caches"""
    for client in s.site.clients:
        if not client.unmount() and s.stage.is_gentle:  # else it may report what was lost unsynced
            journal.finding(client, 'cannot unmount')
        expect(f'the mount of {client} ends', lambda: not client.pid(MOUNT))
        client.start()
    for workload in s.workloads:
        workload.verifying.set()
    for workload in s.workloads:
        workload.join(PATIENCE_S)
        if workload.exitcode != 0:
            workload.finding('its check has hung or crashed')


def trash_kept(s):
    """the trash has kept what was removed, unless a disk was full"""
    if not s.stage.has_played('fill'):
        for line in re.findall('.* not in the trash: .*', read_text(journal.path))[:3]:
            journal.finding(line)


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


def copies_are_equal(s):
    """a scrub finds no damage, and leaves whole and equal copies, and health is OK"""
    def wrong():
        try:
            return [text for text in chunk_files.compare(s.site.work, inodes)[1] if 'no file has it' not in text]
        except OSError as error:  # a copy has moved
            return [str(error)]

    if may_have_lost_unsynced(s):
        subprocess.run(['sync', s.site.admin.mount], check=True)
        must(s, 'trash', 'purge', 'cairn:/', '--yes')
    must(s, 'scrub', '--wait')
    must(s, 'damage', 'ls')
    inodes = {status.st_ino for status in files_below(s, '')[0]}
    expect('equal copies', lambda: not wrong(), lambda: wrong()[:6])
    expect('healthy after the scrub', lambda: is_healthy(s), s.site.health)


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
            if chunk_files.Chunk(places[chunk][0][1]).length in Mirror.PUT_SIZES:
                found.add(chunk)
    return found


def space_returns(s):
    """removing everything gives the space back, and health is OK"""
    def left():
        chunks = set(chunk_files.everything(s.site.work)) - revived
        return sorted(chunks - puts if len(chunks & puts) <= REFUSED_MAX else chunks)

    # Deletes are not flushed. A power cut brings the last ones back, and the inventory takes ten minutes to remove them.
    revived = garbage(s) if may_have_lost_unsynced(s) else set()
    puts = nameless_puts(s)
    mount = s.site.admin.mount
    if subprocess.run(['rm', '-r', *glob.glob(f'{mount}/*')]).returncode != 0 or subprocess.run(['sync', mount]).returncode != 0:
        journal.finding('rm -r has failed')
    must(s, 'trash', 'purge', 'cairn:/', '--yes')
    uncommitted_max = UNCOMMITTED_MAX * logs(s, META).count('session.expired')
    expect('the chunks are deleted', lambda: len(left()) <= uncommitted_max, lambda: left()[:9])
    expect('no shared chunk', lambda: (s.site.ask('fsck') or {}).get('shared_chunks') == 0)
    must(s, 'fsck')
    expect('healthy and empty', lambda: is_healthy(s), s.site.health)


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
        is_excused = any(name in map(str, event.isolated) and event.overlaps(since - RECONNECT_S, until) for event in s.stage.played)
        # The session of a killed mount outlives it for as long as there is no leader.
        is_replaced = any(other == name and int(number) > int(session) and journal.moment(at) < since for at, number, other in begun)
        if int(silent_ms) > SILENT_MS and not is_excused and not is_replaced:
            journal.finding(f'{name} has lost session {session} after {silent_ms} ms of silence', since=since, until=until)


def logs_are_clean(s):
    """no daemon has met a broken invariant"""
    for path in glob.glob(f'{s.site.work}/*/*.log'):
        for line in list(filter(re.compile(s.site.broken + NEVER).search, read_text(path).splitlines()))[:3]:
            journal.finding(f'{os.path.relpath(path, s.site.work)}: {line}')


CHECKS = [sessions_stay, heals, works, jobs_end, data_is_there, trash_kept, logs_are_clean]
# These remove files. After a finding they do not run, so that the disks show its cause.
LAST_CHECKS = [snapshots_go, copies_are_equal, sums_are_right, metadata_is_whole, space_returns, nothing_has_grown, logs_are_clean]
