"""Walks the table of commands, as --help shows it, for t0242:  all_commands.py TEST CAIRN WORK

A new command is checked without a change here, unless it needs arguments (WORDS) or can do harm (the functions harm_to_*). The walk fails until
it has those.
"""
import json
import os
import re
import subprocess
import sys
import time

test, CAIRN, work = sys.argv[1:]
cluster, standby, mount = f'{work}/cluster', f'{work}/standby', f'{work}/mnt'
GOOD, NOT_ALLOWED, REFUSED, NOTHING = 0, 4, 7, 10
LIMIT_S = 40 * int(os.environ['slowness'])  # for a command, or a condition

# Valid arguments for the commands that need some.
WORDS = {
    'alert off': 'n9', 'cat': 'cairn:/d/f', 'client add': 'web2', 'client evict': '1', 'client remove': 'web1',
    'config get': 'trash_keep', 'config set': 'sends_max 3', 'cp': 'cairn:/d/f cairn:/d/g', 'disk accept': 'c1', 'disk drain': 'c1',
    'disk forget': 'c1 --data-loss', 'disk remove': 'c1', 'du': 'cairn:/d', 'file locate': 'cairn:/d/f', 'gateway forget': 'g1',
    'gateway report': '10.0.0.1 standby', 'job cancel': '1', 'job pause': '1', 'job resume': '1', 'job set': '1 --bwlimit 1M',
    'job show': '1', 'ls': 'cairn:/d', 'meta add': '9=127.0.0.1:1', 'meta backup': f'{work}/open', 'meta remove': 'm3',
    'meta restore': '--finish', 'meta transfer': 'm2', 'mkdir': 'cairn:/new', 'mv': 'cairn:/d/f cairn:/d/g',
    'quota remove': 'cairn:/d', 'quota set': 'cairn:/d --size 1T', 'replicas get': 'cairn:/d', 'replicas set': '3 cairn:/d',
    'rm': 'cairn:/d/f', 'server activate': 'c1', 'server decommission': 'c1', 'server drain': 'c1', 'server forget': 'c1 --data-loss',
    'server maintenance': 'c1', 'server remove': 'c1', 'server retire': 'c1', 'snapshot create': 'cairn:/d new',
    'snapshot diff': 'cairn:/d s', 'snapshot hold': 'cairn:/d', 'snapshot remove': 'cairn:/d s', 'snapshot restore': 'cairn:/d s',
    'snapshot schedule': 'cairn:/d --daily 1', 'stat': 'cairn:/d', 'storage get': 'cairn:/d', 'storage set': 'cairn:/d --replicas 3',
    'storage warm': 'cairn:/d', 'sync': 'cairn:/d cairn:/e', 'trash ls': 'cairn:/', 'trash off': 'cairn:/d', 'trash on': 'cairn:/d',
    'trash purge': 'cairn:/', 'trash restore': 'cairn:/d/old',
}
# These act on this machine, and not with the key of a cluster; or they are services, which wait for their key.
LOCAL = re.compile(r'dev .*|alert (set|test|ls|run)|cluster init|join|u?mount|flush|trace|disk (add|replace)|meta recover|support-bundle'
                   r'|token|mirror run|web')
# What lists has one of these names. The exception prints a single value.
LISTING = re.compile(r'(\S+ )?(ls|status|show|get|diff|stat|du|locate|health|audit|top)')
PLAIN = {'config get'}
# These lose nothing or can be undone, so they ask only at a terminal.
REVERSIBLE = {'server drain', 'server decommission', 'server retire', 'disk drain', 'snapshot restore'}

failures = 0


def report(step, problems):
    global failures
    failures += bool(problems)
    for problem in problems:
        print('#', ' '.join(problem.split())[:300])
    print(f"{'not ok' if problems else 'ok'} {test}: {step}", flush=True)


def run(line, site=cluster, program=CAIRN, **how):
    environment = {**os.environ, 'CAIRN_CLUSTER': site, 'CAIRN_DEV': site}
    return subprocess.run([program, *line.split()], env=environment, capture_output=True, text=True, timeout=LIMIT_S, **how)


def must(line, site=cluster):
    done = run(line, site)
    assert done.returncode == GOOD, (line, done.returncode, done.stderr)
    return done.stdout


def wait_for(condition):
    end = time.monotonic() + LIMIT_S
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.2)


def walk(group=''):
    """{name: help text} of all commands of the group."""
    text = must(f'{group} --help')
    if not re.match(r'usage: cairn[ a-z]* COMMAND ', text):
        return {group: text}
    return {name: help for word in re.findall(r'^  (\S+) ', text, re.M) for name, help in walk(f'{group} {word}'.strip()).items()}


def options_of(help):
    return set(re.findall(r'^  (?:-\w, |    )(--[\w-]+)', help, re.M))


def is_marked(help):
    return '\ncaution: ' in help


# ---- the help, JSON, and rights ----

def help_problems(name, help):
    usage, summary = help.splitlines()[:2]
    options = options_of(help)
    if not usage.startswith(f'usage: cairn {name}') or not summary:
        yield f'{name} has no synopsis or no summary'
    if 'cairn ' not in help.partition('\nexamples:\n')[2]:
        yield f'{name} has no example'
    for option in set(re.findall(r'--[a-z][\w-]*', usage)) - options:
        yield f'{name} does not explain {option}'
    has_yes = any(option.startswith('--yes') for option in options)
    if has_yes != (is_marked(help) or name in REVERSIBLE):
        yield f'{name} must have both --yes and a harm in its row, or neither'
    if has_yes and '--dry-run' not in options:
        yield f'{name} has --yes, but no --dry-run'


def json_problems(name):
    if '--output' not in options_of(commands[name]):
        yield f'{name} has no -o json'
        return
    if name == 'alert ls':  # it needs a machine that has joined
        return
    done = run(f"{name} {WORDS.get(name, '')} -o json")
    try:
        decoder, rest = json.JSONDecoder(), done.stdout.strip()
        while rest:  # a log has one value on each line
            rest = rest[decoder.raw_decode(rest)[1]:].lstrip()
    except ValueError:
        yield f'{name} prints no JSON: {done.stdout}'
    if not done.stdout or done.returncode not in ((0, 1) if name == 'health' else (GOOD,)):
        yield f'{name} -o json exits with {done.returncode}: {done.stderr}'


def rights_problems(name):
    """The user cannot read the key. For health, 0 to 2 would be a verdict on the cluster."""
    done = run(f"{name} {WORDS.get(name, '')}", program=f'{work}/cairn', user=65534, group=65534, extra_groups=[], cwd=f'{work}/open')
    if done.returncode <= 2 if name == 'health' else done.returncode != NOT_ALLOWED:
        yield f'{name} exits with {done.returncode}: {done.stderr}'


# ---- harm ----

def state(site):
    """All that a dangerous command can change, without the figures that change by themselves."""
    def listed(line, *fields):
        done = run(f'{line} -o json', site)
        assert done.returncode == GOOD, (line, done.stderr)
        return sorted(re.findall(rf'"(?:{"|".join(fields)})": ?[^,}}\n]*', done.stdout))
    with open(f'{site}/key') as key:
        return [key.read(), must('config script', site), must('config get hold_deletes', site), must('ls -lR cairn:/', site),
                listed('storage get cairn:/d/f', 'replicas'), listed('trash ls cairn:/', 'path'), listed('snapshot ls', 'name', 'held'),
                listed('disk ls', 'name'), listed('meta ls', 'address'), listed('mirror status', 'role'),
                sorted(s['session'] for s in json.loads(must('client ls -o json', site))['sessions'] if s['mount'])]


tried = set()


def try_harm(line, extent, site=cluster, goes_on=True):
    """The line does harm, and says this extent. With --yes it must change the state, which proves that `state` sees its effect."""
    tried.add(next(name for name in commands if f'{line} '.startswith(f'{name} ')))
    before, problems = state(site), []
    for options, wanted in (('--dry-run --yes', GOOD), ('', REFUSED)):
        done = run(f'{line} {options}', site)
        if done.returncode != wanted or not re.search(extent, done.stdout + done.stderr):
            problems.append(f'with "{options}" it exits with {done.returncode}: {done.stdout} {done.stderr}')
    if state(site) != before:
        problems.append('a dry run or a refusal has changed something')
    if goes_on:
        must(f'{line} --yes', site)
        if state(site) == before:
            problems.append('--yes has changed nothing')
    report(re.sub(r'\S{40,}', '...', line) + ': asks', problems)


def try_harmless(line, site=cluster, wanted=GOOD):
    """A dry run changes nothing, and the line itself needs no --yes."""
    tried.add(next(name for name in commands if f'{line} '.startswith(f'{name} ')))
    before, dry = state(site), run(f'{line} --dry-run', site)
    problems = ['a dry run has changed something'] if state(site) != before else []
    problems += [f'it exits with {done.returncode}: {done.stderr}' for done in (dry, run(line, site)) if done.returncode != wanted]
    report(f'{line}: does not ask', problems)


def harm_to_files():
    try_harmless('config set trash_keep 12h')
    try_harm('config set trash_keep 1m', r'1 entry in the trash', goes_on=False)
    try_harm('config set audit_size 1MiB', r'from 16.0 MiB to 1.0 MiB')
    try_harm('trash purge cairn:/', r'1 entry \(4 B\)')
    try_harmless('config set trash_keep 1m')
    try_harmless('replicas set 3 cairn:/d/f --wait')
    try_harm('replicas set 2 cairn:/d -r --wait', r'up to 1.0 MiB')  # only the file has 3
    must('mkdir cairn:/mixed')  # files with 1 and with 3 replicas take less than 2 each
    for name, copies in (('a', 1), ('b', 1), ('c', 3)):
        must(f'cp cairn:/d/f cairn:/mixed/{name}')
        must(f'replicas set {copies} cairn:/mixed/{name} --wait --yes')
    try_harm('replicas set 2 cairn:/mixed -r', r'up to 3.0 MiB', goes_on=False)
    must('rm -r cairn:/mixed')
    must('trash purge cairn:/ --yes')
    try_harmless('storage set cairn:/d --replicas 1')
    try_harm('storage set cairn:/d/f --replicas 1 --wait', r'1.0 MiB .* one disk')
    try_harm('storage set cairn:/d --cold 2+1 --force --after 6m', r'not months', goes_on=False)
    try_harmless('snapshot schedule cairn:/d --off')
    try_harmless('snapshot hold cairn:/d')
    try_harm('snapshot remove cairn:/d s', r'snapshot s would be deleted')
    try_harmless('damage truncate')


def harm_to_users():
    try_harmless('quota set cairn:/d --size 1G')
    try_harm('quota set cairn:/d --size 512K', r'uses 1.0 MiB, and the limit would be 512')
    try_harm('quota set --group default --size 500', r'in bytes', goes_on=False)
    try_harm('quota set --user default --size 512K', r'1 user could no longer write: .* uses 1.0 MiB', goes_on=False)
    try_harmless('quota set --user 1501 --size 1G')
    try_harmless('quota set --user default --size 512K')
    try_harm('quota remove --user 1501', r'1 user could no longer write')
    try_harmless('client add web2 --only /web2')
    try_harmless('client remove web2')
    try_harm(f'client evict {mount}', r'lose its locks', goes_on=False)
    try_harm('client remove web1', r'1 active mount')
    try_harm('key change', r'must join again', goes_on=False)
    try_harm('cluster stop', r'Programs on these mounts', goes_on=False)


def harm_to_sites():
    line = must('client add site2 --mirror').split("'")[1]
    must('mkdir cairn:/d', standby)
    must(f'cp {mount}/d/f cairn:/d/f', standby)
    try_harm(f'mirror follow {line} --adopt', r'becomes read-only', standby)
    must('mirror run --once', standby)
    try_harm('client remove site2', r'key of a mirror', goes_on=False)
    try_harm('mirror failover --force', r'needs --force', standby, goes_on=False)
    must(f'umount {mount}')
    try_harmless('mirror switchover')
    try_harmless('mirror switchover --undo')


def harm_to_servers():
    try_harmless('upgrade finish')
    try_harmless('cluster accept-time', wanted=NOTHING)
    try_harmless('disk accept c1', wanted=NOTHING)
    try_harm('meta remove m3', r'after 0 more failures of metaservers, instead of 1', goes_on=False)
    must('dev kill c3')
    wait_for(lambda: run('server forget c3 --data-loss --dry-run').returncode == GOOD)
    try_harm('disk forget c3 --data-loss', r'copies of \d+ shards', goes_on=False)
    try_harm('server forget c3 --data-loss', r'copies of \d+ shards', goes_on=False)

    must('dev kill m1', standby)  # the command replays the log into the database, so only the log stays the same
    before = checksums(f'{standby}/m1/data/log')
    codes = [run(f'meta recover --force-new-cluster m1 {options}', standby).returncode for options in ('--dry-run', '')]
    is_right = codes == [GOOD, REFUSED] and checksums(f'{standby}/m1/data/log') == before
    tried.add('meta recover')
    report('meta recover: asks', [] if is_right else [f'it exits with {codes}, or has changed a file'])


def checksums(directory):
    return subprocess.check_output(['find', directory, '-type', 'f', '-exec', 'cksum', '{}', '+'])


def prepare():
    wait_for(lambda: json.loads(must('status -o json'))['replicas']['under'] == 0)
    must('config set audit_size 16MiB')
    os.mkdir(f'{work}/open')
    os.chmod(f'{work}/open', 0o777)
    os.mkdir(f'{mount}/d')
    for name, data in (('f', os.urandom(1 << 20)), ('old', b'data')):
        with open(f'{mount}/d/{name}', 'wb') as file:
            file.write(data)
            os.fsync(file.fileno())
    os.chown(f'{mount}/d/f', 1501, 1501)
    must('snapshot create cairn:/d s')
    must('rm cairn:/d/old')
    must('replicas set 2 cairn:/d -r --wait')  # so that there is a job
    key = must('client add web1 --print-key').strip()
    os.mkdir(f'{work}/web1')
    subprocess.run([CAIRN, 'mount', key.split('/')[0], f'{work}/web1'], env={**os.environ, 'CAIRN_KEY': key}, check=True)
    wait_for(lambda: f'{work}/web1' in must('client ls -o json'))


commands = walk()
assert len(commands) > 100
report('the help', [problem for name, help in commands.items() for problem in help_problems(name, help)])
prepare()
listings = [name for name in commands if LISTING.fullmatch(name) and name not in PLAIN]
report('each listing has JSON', [problem for name in listings for problem in json_problems(name)])
report('denied access has one exit status',
       [problem for name in commands if not LOCAL.fullmatch(name) for problem in rights_problems(name)])
harm_to_files()
harm_to_users()
harm_to_sites()
harm_to_servers()
report('each dangerous command was tried', [f'{name} was not' for name, help in commands.items() if is_marked(help) and name not in tried])
sys.exit(bool(failures))
