#!/usr/bin/env python3
"""pool.py runs each job whose inputs have changed, and no other. It tells of flaky jobs, and keeps limits, queues and budgets."""
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import traceback

POOL = pathlib.Path(__file__).resolve().with_name('pool.py')
SOAK_PARTS = 'storms', 'packages', 'kernels', 'threads', 'analysis'
TESTS = []
test = TESTS.append


class Tree:
    """A clone with the files a, b and lib, and a build with one program."""

    def __init__(self, directory):
        self.top, self.out = pathlib.Path(directory, 'top'), pathlib.Path(directory, 'out')
        self.program = self.out / 'bin/program'
        self.program.parent.mkdir(parents=True)
        self.program.touch(0o755)
        subprocess.run(['git', 'init', '-q', self.top], check=True)
        self.change('a', 'b', 'lib')
        (self.out / 'budgets').write_text('parts full\nminutes 15\nt 1000\n')
        self.jobs = []

    def change(self, *paths):
        for path in paths:
            with (self.top / path).open('a') as file:
                file.write('x')

    def job(self, name, inputs, script='echo ok it', queue='computes', limit=60, turn='', part='t'):
        """With `turn`, that file's contents are its stamp."""
        command = f'echo {name} >> {self.out}/ran; {script}'
        self.jobs.append(lambda: '\t'.join([f'{part}/{name}', queue, str(limit), '', inputs, turn and (self.top / turn).read_text(),
                                            'sh', '-c', command]))

    def add_soak_parts(self):
        """Each has the jobs a and b, and b passes unless its file has grown."""
        for part in SOAK_PARTS:
            self.job('a', 'a', part=part)
            self.job('b', 'b', '! grep -q xx b && echo ok it' if part == 'kernels' else 'echo ok it', part=part)

    def run(self, *words, check='full', **settings):
        """Returns the names of the jobs that have run, sorted and joined."""
        (self.out / 'ran').write_text('')
        done = subprocess.run([sys.executable, POOL, self.out, self.out / 'budgets', check, *words], text=True,
                              input='\n'.join(line() for line in self.jobs),
                              capture_output=True, cwd=self.top, env={'PATH': os.environ['PATH'], **settings})
        self.status, self.is_green, self.said = done.returncode, done.returncode == 0, done.stdout + done.stderr
        assert 'Traceback' not in self.said
        return ''.join(sorted((self.out / 'ran').read_text().split()))


@test
def only_what_has_changed_runs(t):
    t.job('a', f'* !b {t.program.parent}')
    t.job('b', 'b lib')
    assert t.run() == 'ab'
    assert t.run() == '' and t.is_green and '2 passed, 0 failed' in t.said
    for path, jobs in ('b', 'b'), ('lib', 'ab'), ('new', 'a'), (t.program, 'a'):
        t.change(path)
        assert t.run() == jobs, path
    (t.top / 'b').chmod(0o755)
    assert t.run() == 'b'
    assert t.run(SEED='7') == 'ab' and t.run(AGAIN='1') == 'ab'
    t.jobs[1] = lambda line=t.jobs[1]: line() + '; true'
    assert t.run() == 'b'


@test
def a_doubtful_pass_is_not_recorded(t):
    t.job('a', '')
    t.job('b', 'b misspelt')
    t.job('c', 'a', 'echo "ok it # skipped: no root"')
    t.job('d', 'lib', 'printf y >> lib; echo ok it')
    assert t.run() == 'abcd'
    (t.top / 'lib').write_text('x')
    assert t.run() == 'abcd'


@test
def a_pass_after_a_failure_is_flaky_unless_it_was_fixed(t):
    t.job('a', 'a', f'test -e {t.out}/luck && echo ok it')
    t.job('b', 'b', 'grep -q xx b && echo ok it')
    assert t.run() == 'ab' and t.run() == 'ab' and not t.is_green and 'FLAKY' not in t.said
    t.change('b', t.out / 'luck')
    for jobs in 'ab', '':
        assert t.run() == jobs and t.is_green and 'FLAKY t/a' in t.said and 'FLAKY t/b' not in t.said


@test
def the_output_of_a_failure_outlives_the_next_check(t):
    t.job('a', 'a', 'grep -q xx a && echo ok it || echo the cause')
    t.run()
    t.change('a')
    assert t.run() == 'a' and t.is_green
    assert ['\nthe cause\n' in path.read_text() for path in (t.out / 'failures').iterdir()] == [True]


@test
def only_one_green_run_counts_for_a_release(t):
    def is_recorded():
        sources = subprocess.run([sys.executable, POOL.with_name('pool_inputs.py')], cwd=t.top, capture_output=True, text=True).stdout
        return verdict.exists() and f'# sources {sources}' in verdict.read_text()

    verdict = t.top / 'tests/parts/release-times.txt'
    verdict.parent.mkdir(parents=True)
    t.add_soak_parts()
    t.run(check='soak')
    t.jobs = []
    t.job('a', 'a')
    t.job('b', 'b', 'grep -q xx b && echo ok it')
    assert t.run(check='release') == 'ab' and not is_recorded()
    t.change('b')
    assert t.run(check='release') == 'b' and t.is_green and not is_recorded()
    assert t.run('t/a', check='release', AGAIN='1') == 'a' and t.run(AGAIN='1') == 'ab' and not is_recorded()
    (t.top / 'tests/reader').write_text('${SEEDS:-9}')
    subprocess.run(['git', 'add', 'tests/reader'], cwd=t.top, check=True)
    assert t.run(check='release', AGAIN='1', SEEDS='1') == 'ab' and not is_recorded()
    assert t.run(check='release', AGAIN='1') == 'ab' and is_recorded()
    t.job('c', '', 'echo not ok it')
    assert t.run(check='release') == 'c' and not is_recorded()
    t.change('lib')
    assert not is_recorded()


@test
def a_release_needs_each_part_of_a_recent_soak(t):
    def lacks():
        t.run(check='release', AGAIN='1')
        return t.said.rpartition('run: ./check.sh soak ')[2].split('\n')[0] if 'can be released' not in t.said else None

    verdict, record = t.top / 'tests/parts/release-times.txt', t.out / 'soak-record.json'
    verdict.parent.mkdir(parents=True)
    t.add_soak_parts()
    t.job('packages/c', 'a', part='long')
    assert lacks() == ' '.join(SOAK_PARTS) and not verdict.exists()
    assert t.run('packages', 'storms', 'threads/a', check='soak') == 'aaabb' and lacks() == 'kernels threads analysis'
    assert t.run('analysis', check='soak', CAIRN_BUILD='x') == 'ab' and lacks() == 'kernels threads analysis'
    assert t.run(*SOAK_PARTS, check='soak') == 'aabbb' and lacks() is None and '# soak kernels passed at ' in verdict.read_text()
    saved = json.loads(record.read_text())
    saved['parts']['storms']['passed_s'] -= 25 * 3600
    record.write_text(json.dumps(saved))
    assert lacks() == 'storms'
    assert t.run('storms', check='soak') == '' and lacks() is None
    t.change('b')
    assert t.run('kernels/b', check='soak') == 'b' and not t.is_green
    (t.top / 'b').write_text('x')
    assert lacks() == 'kernels'
    t.job('c', 'a', 'echo "ok it # skipped: no root"', part='kernels')
    t.run('kernels', check='soak')
    t.jobs.pop()
    assert lacks() == 'kernels'


@test
def without_a_clock_only_cpu_time_counts(t):
    stopped = '(sleep 2.5; kill -CONT $$) & kill -STOP $$; echo ok it'
    t.job('a', '', stopped, limit=1)
    t.job('b', '', 'sleep 60', limit=1, queue='waits')
    t.job('c', '', 'for n in $(seq 2000); do sh -c "i=0; while [ \\$i -lt 9999 ]; do i=\\$((i + 1)); done"; done', limit=1, queue='builds')
    t.job('d', '', 'sleep 60', limit=1)
    t.run()
    assert '1 passed, 3 failed' in t.said and 't/b: over its limit of 1 s\n' in t.said
    assert 't/c: over its limit of 1 s of CPU' in t.said and 't/d: it hangs' in t.said


@test
def no_cluster_runs_beside_a_build(t):
    t.job('a', '', f'sleep 0.5; touch {t.out}/built; echo ok it', queue='builds')
    t.job('b', '', f'test -e {t.out}/built && echo ok it', queue='clusters')
    assert t.run() == 'ab' and t.is_green


@test
def jobs_take_turns_when_the_programs_change(t):
    (t.out / 'budgets').write_text('parts full\nt 0\n')
    for name in 'ab':
        t.job(name, f'{name} {t.program}', f'! grep -q xxx {name} && echo ok it', queue='clusters', turn=name)
    assert t.run() == 'a' and t.is_green and 'OVER BUDGET t:' in t.said
    assert t.run() == ''
    for jobs in 'ba':
        t.change(t.program)
        assert t.run() == jobs
    t.change('b')
    assert t.run() == 'b' and t.run() == ''
    t.change('b')
    assert t.run() == 'b' and not t.is_green
    t.change(t.program)
    assert t.run() == 'ab'
    t.change(t.program)
    assert t.run('t') == 'ab' and 'OVER BUDGET' not in t.said


@test
def each_part_has_its_turn_and_a_new_job_does_not_wait(t):
    (t.out / 'budgets').write_text('parts full\nt 0\nu 1000\n')
    for name, part in zip('abcd', 'ttuu'):
        t.job(name, 'lib', turn='lib', part=part)
    assert t.run() == 'acd' and t.run() == ''
    t.job('e', 'lib', turn='lib')
    assert t.run() == 'e' and t.run() == ''


@test
def changed_jobs_keep_the_budget_too(t):
    (t.out / 'budgets').write_text('parts full\nt 0\n')
    for name in 'abc':
        t.job(name, 'lib', turn='lib')
    assert t.run() == 'a' and 'have changed' not in t.said
    t.change('lib')
    assert t.run() == 'b' and '2 jobs wait for a later turn (t: 2)' in t.said and 'continues with those: t/c, t/a\n' in t.said
    assert t.run() == 'c' and t.run() == 'a' and t.run() == ''


@test
def a_turn_ends_with_the_minutes_but_hides_no_failure(t):
    (t.out / 'budgets').write_text('parts full\nminutes 0.05\n')
    t.job('a', 'a', 'sleep 60; echo ok it', turn='a')
    assert t.run() == 'a' and t.is_green and '1 jobs wait for a later turn' in t.said
    t.jobs = []
    t.job('b', 'b', 'echo not ok it; sleep 3.5', turn='b')
    assert t.run() == 'b' and '0 passed, 1 failed' in t.said


@test
def the_times_have_each_job(t):
    t.job('a', 'a', 'sleep 0.3; echo ok it')
    t.job('b', 'b')
    t.run()
    t.change('b')
    t.run()
    a, b = (line.split() for line in (t.out / 'full-times.txt').read_text().splitlines()[2:])
    assert float(a[0]) >= 0.3 and a[2:] == ['*', 't/a'] and b[2:] == ['t/b']


@test
def a_turn_takes_all_that_fit(t):
    for name in 'ab':
        t.job(name, name, queue='clusters', turn=name)
    assert t.run() == 'ab' and 'OVER BUDGET' not in t.said


@test
def soak_goes_on_and_then_begins_anew(t):
    t.job('a', 'a')
    t.job('b', 'b', 'grep -q xx b && echo ok it')
    assert t.run() == 'ab' and t.run(check='soak') == 'ab'
    t.change('b')
    assert t.run(check='soak') == 'b' and t.is_green
    assert t.run(check='soak') == 'ab'


@test
def a_short_soak_begins_with_what_has_waited_longest(t):
    for name in 'ab':
        t.job(name, 'lib', 'sleep 1.1; echo ok it', queue='builds')
    for jobs in 'aba':
        t.change('lib')
        assert t.run(check='soak', MINUTES='0.018') == jobs and t.status == 3 and 'UNFINISHED: 1 jobs' in t.said


def main():
    has_failed = False
    for function in TESTS:
        with tempfile.TemporaryDirectory() as directory:
            tree = Tree(directory)
            try:
                function(tree)
                print(f'ok pool: {function.__name__}')
            except AssertionError:
                print(*(f'# {line}' for line in (tree.said + traceback.format_exc()).splitlines()), sep='\n')
                print(f'not ok pool: {function.__name__}')
                has_failed = True
    sys.exit(has_failed)


main()
