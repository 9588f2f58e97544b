#!/usr/bin/env python3
"""Runs the jobs of check.sh side by side, and counts their lines "ok", "not ok" and "ok ... # skipped".

usage: pool.py DIRECTORY BUDGETS CHECK [WORD...] < JOBS

A job is a line with tabs between these fields:

    name       PART/TEST or PART/SUBJECT/TEST
    queue       see pool_job.py. In each queue jobs start in the order of their lines
    limit      seconds: of wall time in a queue with a real clock, else of CPU
    needs      the jobs that must pass first
    inputs     all that it runs or reads; see pool_inputs.py. A job does not run if it has passed with the same hash
    stamp      empty, or a hash of the job's own source. Then it takes turns with others; see pool_budget.py
    command    a field for each word

A WORD chooses a part, or else a subject, or else the jobs that have it in their name. Those take no turns.
A job that fails without a "not ok" line, runs over its limit, or prints no "ok" line counts as one failure.

DIRECTORY gets check.log, the record of passes, and CHECK-times.txt with the seconds of each job.
The whole output of each job that fails stays in DIRECTORY/failures.
Only a `release` in which each job has run and passed writes its times to the tree, with a hash of the sources.
That also needs recent passes of `soak`; see pool_soak.py.
AGAIN=1 runs jobs that have passed, too. With MINUTES= no job begins after that time.
The exit status is 0 if all has passed, 3 if nothing has failed but jobs have not begun, and else 1.
"""
import collections
import os
import pathlib
import re
import shlex
import signal
import sys
import time

sys.dont_write_bytecode = True
from pool_budget import Budgets, Turn
from pool_inputs import VERDICT, Inputs, test_settings
from pool_job import CORES, QUEUES, Job, terminate
from pool_record import Record
from pool_soak import RELEASE_NEEDS, pass_lines, present_commit, record_parts, refusal

PASSED, FAILED, UNFINISHED = 0, 1, 3


class Pool:
    def __init__(self, check, jobs, log, record, budgets):
        self.check = check
        self.jobs = {job.name: job for job in jobs}
        self.log, self.record, self.budgets = log, record, budgets
        self.waiting = sorted(jobs, key=self.place)
        self.running, self.left_out = {}, []
        self.inputs, self.turn = Inputs(), None
        self.begun = time.monotonic()
        self.last_start_s = 60 * float(os.environ.get('MINUTES') or 'inf')
        self.passed_count, self.failed, self.skipped = 0, [], []

    def place(self, job):
        """Jobs that take turns come last: the changed ones, and then those that have waited longest, as do the searches of a soak."""
        entry = self.record.of(job)
        if job.stamp or (self.check == 'soak' and job.part not in ('build', *RELEASE_NEEDS)):
            return 1, entry.get('stamp') == job.stamp, entry.get('ended_s', 0)
        return 0, False, 0

    def now_s(self):
        return time.monotonic() - self.begun

    def say(self, line):
        print(line, flush=True)
        print(line, file=self.log, flush=True)

    def has_room(self, job):
        queues = [other.queue for other in self.running.values()]
        return queues.count(job.queue) < QUEUES[job.queue].width and not QUEUES[job.queue].avoids.intersection(queues)

    def has_passed_before(self, job):
        result = self.record.result(job)
        if os.environ.get('AGAIN') or not result.get('is_good'):
            return False
        job.is_good, job.wall_s, job.cpu_s = True, result.get('wall_s', 0), result['cpu_s']
        self.passed_count += result['test_count']
        print(f'# passed before: {job.name}', file=self.log)
        return True

    def has_turn(self, job):
        others = [other for other in self.jobs.values() if not other.stamp or other.has_run or other.is_good]
        return self.turn.takes(job, others, self.now_s())

    def leave_out(self, job):
        self.left_out.append(job)
        print(f'# waits for a later turn: {job.name}', file=self.log)

    def interrupt_turns(self, *_):
        """The check's minutes are over. Only a failure keeps a computing job that takes turns running."""
        for pid, job in list(self.running.items()):
            if job.stamp and job.queue == 'computes' and not self.turn.has_failed(job) and not job.has_shown_failure():
                job.is_interrupted = True
                terminate(pid)

    def begin(self, job):
        """Runs the job, unless it has passed before or must wait for another turn."""
        job.hash = self.inputs.of_job(job)
        if job.stamp and not self.turn:
            self.turn = Turn(self.record, self.budgets, self.inputs, [other for other in self.jobs.values() if other.stamp])
        if self.has_passed_before(job):
            return
        if job.stamp and not self.has_turn(job):
            self.leave_out(job)
            return
        job.begun_s = self.now_s()
        self.running[job.start()] = job

    def begin_ready(self):
        if self.now_s() > self.last_start_s:
            return
        for job in list(self.waiting):
            needs = [self.jobs[name] for name in job.needs if name in self.jobs]
            bad = [need.name for need in needs if need.is_good is False]
            if bad:
                job.is_good = False
                self.skipped.append(f'{job.name} # skipped: {bad[0]} has failed')
            elif all(need.is_good for need in needs) and self.has_room(job):
                self.begin(job)
            else:
                continue
            self.waiting.remove(job)

    def keep_failure(self, job, lines):
        """The next check overwrites check.log, but not this."""
        directory = os.path.join(os.path.dirname(self.log.name), 'failures')
        os.makedirs(directory, exist_ok=True)
        with open(f'{directory}/{time.strftime("%Y%m%d-%H%M%S")}-{re.sub(r"[^-.=a-zA-Z0-9]+", "_", job.name)}.log', 'w') as file:
            print(shlex.join(job.command), *lines, sep='\n', file=file)

    def judge(self, job, status):
        lines = job.take_lines()
        if fault := job.fault(status, lines):
            print(*(f'# {line}' for line in lines[-25:] if not re.match('ok |not ok |# ', line)), sep='\n')
            lines.append(f'not ok {job.name}: {fault}')
        print(*lines, f'# took {job.figures()}', sep='\n', file=self.log, flush=True)
        print(*(line for line in lines if re.match('ok |not ok |# ', line)), sep='\n', flush=True)
        failed = [line[7:] for line in lines if line.startswith('not ok ')]
        skipped = [line[3:] for line in lines if line.startswith('ok ') and ' # skipped' in line]
        passed_count = sum(line.startswith('ok ') for line in lines) - len(skipped)
        self.failed += failed
        self.skipped += skipped
        self.passed_count += passed_count
        job.is_good = not failed
        if failed:
            self.keep_failure(job, lines)
        # A skip proves nothing. Nor does a run whose inputs have changed under it.
        if (skipped and not failed) or self.inputs.of_job(job) != job.hash:
            job.hash, job.is_doubtful = None, True
        if job.stamp and job.is_good:
            self.turn.passed(job)
        self.record.add(job, passed_count)

    def run(self):
        if self.budgets.wall_s < float('inf'):
            signal.signal(signal.SIGALRM, self.interrupt_turns)
            signal.setitimer(signal.ITIMER_REAL, self.budgets.turns_end_s)
        while self.begin_ready() or self.running:
            pid, status, usage = os.wait4(-1, 0)
            job = self.running.pop(pid)
            job.wall_s = self.now_s() - job.begun_s
            job.cpu_s = usage.ru_utime + usage.ru_stime
            self.inputs = Inputs()
            if job.is_interrupted:
                self.record.add_interrupted(job)
                self.leave_out(job)
            else:
                self.judge(job, os.waitstatus_to_exitcode(status))
        signal.setitimer(signal.ITIMER_REAL, 0)
        self.record.save()

    def stop(self):
        """Each job gets the time to take its cluster down, however often the signal comes."""
        for number in signal.SIGINT, signal.SIGTERM:
            signal.signal(number, signal.SIG_IGN)
        for pid in self.running:
            os.kill(pid, signal.SIGTERM)
        for pid in self.running:
            os.waitpid(pid, 0)

    def report_times(self):
        jobs = [job for job in self.jobs.values() if job.has_run]
        self.say('== the ten slowest')
        for job in sorted(jobs, key=lambda job: -job.wall_s)[:10]:
            self.say(job.figures())
        self.say('== the parts')
        for part in dict.fromkeys(job.part for job in jobs):
            its = [job for job in jobs if job.part == part]
            self.say(f'{sum(job.wall_s for job in its):5.0f} s, {sum(job.cpu_s for job in its):4.0f} s of CPU, '
                     f'until {max(job.begun_s + job.wall_s for job in its):4.0f} s: {part}, {len(its)} jobs')
        self.say(f'took {self.now_s():.0f} s, and {sum(job.cpu_s for job in jobs):.0f} s of CPU on {CORES} cores; '
                 f'details in {self.log.name}')
        if count := sum(job.has_passed_before() for job in self.jobs.values()):
            self.say(f'{count} jobs have passed before with the same inputs, and count as passed; AGAIN=1 runs them')

    def report_left_out(self):
        parts = collections.Counter(job.part for job in self.left_out)
        self.say(f'{len(self.left_out)} jobs wait for a later turn ({", ".join(f"{part}: {count}" for part, count in parts.items())}); '
                 'the log lists them. Name them or their subject to run them now')
        if changed := [job.name for job in self.left_out if self.turn.has_changed(job)]:
            self.say(f'{len(changed)} of them have changed since they last passed; the same command continues with those: '
                     f'{", ".join(changed[:5])}{", ..." if changed[5:] else ""}')

    def is_one_green_run(self):
        return all(job.is_good and job.has_run and not self.record.result(job).get('is_flaky') for job in self.jobs.values()) and not self.skipped

    def write_times(self, path, words, notes):
        with open(path, 'w') as file:
            print(f'# {" ".join([self.check, *words])}: {self.now_s():.0f} s on {CORES} cores. Seconds of wall time and of CPU for each job.',
                  *notes, sep='\n', file=file)
            for name, job in sorted(self.jobs.items()):
                if job.is_good:
                    print(f'{job.wall_s:7.1f} {job.cpu_s:7.1f} {"*" if job.has_passed_before() else " "} {name}', file=file)

    def record_verdict(self, sources, soak):
        """`sources` is their hash from the start of the run, and `soak` the record of that check."""
        settings = test_settings()
        if self.is_one_green_run() and sources == Inputs().of_sources() and not settings:
            if why := refusal(soak):
                self.say(f'This run does not count for a release: {why}')
                return
            self.write_times(VERDICT, [], [f'# sources {sources}', *pass_lines(soak)])
            self.say(f'These sources can be released: {VERDICT} records it')
            return
        self.say('This run does not count for a release: ' +
                 (f'the tests read {", ".join(settings)} from the environment' if settings else
                  'each job must run (AGAIN=1) and pass, none may be FLAKY, and the sources must not change'))
        if not all(job.is_good for job in self.jobs.values() if job.has_run) and os.path.exists(VERDICT):
            verdict = pathlib.Path(VERDICT)
            verdict.write_text(verdict.read_text().replace(f'# sources {sources}\n', '# A later run of these sources has failed.\n'))

    def record_soak(self, all_jobs, commit):
        """A failure has already revoked the pass of its part."""
        if settings := test_settings() + ['CAIRN_BUILD'] * ('CAIRN_BUILD' in os.environ):
            self.say(f'This run does not count for a release: the tests read {", ".join(settings)} from the environment')
        elif parts := record_parts(self.record, all_jobs, commit):
            self.say(f'Recorded as passed at {commit}: {", ".join(parts)}')

    def report(self, has_budget):
        """Returns the exit status."""
        may_skip = self.check in ('quick', 'coverage')
        self.report_times()
        if self.left_out:
            self.report_left_out()
        for warning in self.budgets.warnings(self.jobs.values(), self.now_s()) if has_budget else []:
            self.say(f'OVER BUDGET {warning}')
        for job in self.jobs.values():
            if self.record.result(job).get('is_flaky'):
                self.say(f'FLAKY {job.name}: it has failed and passed with the same inputs')
        for line in self.skipped:
            self.say(f'SKIPPED {line}')
        for line in self.failed:
            self.say(f'FAILED {line}')
        if self.skipped and not may_skip:
            self.say('This check fails when a test is skipped: give the test what it needs.')
        if self.waiting:
            self.say(f'UNFINISHED: {len(self.waiting)} jobs have not begun; run the check again')
        self.say(f'{self.passed_count} passed, {len(self.failed)} failed, {len(self.skipped)} skipped')
        if self.failed or (self.skipped and not may_skip):
            return FAILED
        return UNFINISHED if self.waiting else PASSED


def choose(jobs, words):
    """The jobs that the words name, or all tests, with what they need."""
    groups = {group for job in jobs for group in job.groups}
    names = set() if words else {job.name for job in jobs if job.part != 'build'}
    for word in words:
        named = ({job.name for job in jobs if word == job.part} or
                 {job.name for job in jobs if word in (job.groups if word in groups else job.name)})
        if not named:
            sys.exit(f'no part, subject or test of this check is called {word}; try {", ".join(sorted(groups))}')
        names |= named
    for job in reversed(jobs):  # what a job needs stands before it
        if job.name in names:
            names.update(job.needs)
        if words:
            job.stamp = ''
    return [job for job in jobs if job.name in names]


def main():
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    directory, budgets, check, *words = sys.argv[1:]
    all_jobs = [Job(line) for line in sys.stdin]
    jobs = choose(all_jobs, words)
    soak_path = f'{directory}/soak-record.json'
    is_release = check == 'release' and not words and 'CAIRN_BUILD' not in os.environ
    if is_release and (why := refusal(Record(soak_path))):
        print(f'# This run will not count for a release: {why}', flush=True)
    # Soak is there to try new seeds. So no pass of another check counts for it, and those of its searches count only until it is through.
    record = Record(soak_path if check == 'soak' else f'{directory}/check-record.json')
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sources, commit = Inputs().of_sources(), present_commit()
    with open(f'{directory}/check.log', 'w') as log:
        pool = Pool(check, jobs, log, record, Budgets(budgets, check))
        try:
            pool.run()
        except KeyboardInterrupt:
            pool.stop()
            sys.exit(130)
        pool.write_times(f'{directory}/{check}-times.txt', words, ['# A job with * has passed in an earlier run, and has the figures of that run.'])
        if is_release:
            pool.record_verdict(sources, Record(soak_path))
        if check == 'soak':
            pool.record_soak(all_jobs, commit)
        status = pool.report(has_budget=not words)
    if status == PASSED and check == 'soak':
        record.forget(job for job in jobs if job.part not in RELEASE_NEEDS)
    sys.exit(status)


if __name__ == '__main__':
    main()
