#!/usr/bin/env python3
"""Runs the jobs of check.sh side by side, and counts their lines "ok", "not ok" and "ok ... # skipped".

usage: pool.py LOG quick|full|release|soak [WORD...] < JOBS

A job is a line with tabs between: name, lane, limit in seconds, the jobs that it needs, and the words of its command. In each lane jobs
start in the order of their lines. A name is PART/TEST or PART/SUBJECT/TEST. A WORD chooses a part or a subject, or else the jobs that
have it in their name.
A job that fails without a "not ok" line, runs over its limit, or prints no "ok" line counts as one failure.

PASSED=FILE lists the jobs that have passed; they do not run again. When all have, the file is removed. With MINUTES= no job begins after
that time.
"""
import contextlib
import ctypes
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time

CORES = len(os.sched_getaffinity(0))
# How many jobs of a lane run at a time, and how nice they are. Tests with leases and elections fail when they get no processor, so
# all that only computes runs in the time that they leave.
LANES = {
    'waits': (int(os.environ.get('WAITERS') or 3 * CORES), 0),
    'builds': (1, 5),
    'computes': (CORES, 19),
}
PR_SET_CHILD_SUBREAPER = 36
OVER_LIMIT = 124  # of timeout(1)


class Job:
    def __init__(self, line):
        self.name, self.lane, self.limit_s, needs, *self.command = line.rstrip('\n').split('\t')
        self.groups = self.name.split('/')[:2 if self.name.split(' ')[0].count('/') > 1 else 1]
        self.part = self.groups[0]
        self.needs = needs.split()
        self.is_good = None  # until it has ended
        self.begun_s = self.wall_s = self.cpu_s = 0

    def figures(self):
        return f'{self.wall_s:5.0f} s, {self.cpu_s:4.0f} s of CPU, from {self.begun_s:4.0f} s on: {self.name}'


def end_orphans():
    """Kills and reaps what a job has left behind. It gives up on a process that hangs in the kernel."""
    children = pathlib.Path(f'/proc/self/task/{os.getpid()}/children')
    with contextlib.suppress(OSError):  # no child is left
        for _ in range(100):
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass
            for pid in children.read_text().split():
                os.kill(int(pid), signal.SIGKILL)
            time.sleep(0.05)


def supervise(job):
    """In a process of its own, which adopts the job's daemons, so that their CPU time counts. Returns the exit status."""
    os.setsid()
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    nice = LANES[job.lane][1]
    os.nice(nice)
    with contextlib.suppress(OSError):  # where Linux shares the processors among sessions first, see sched(7)
        pathlib.Path('/proc/self/autogroup').write_text(str(nice))
    process = subprocess.Popen(['timeout', '-k', '20', job.limit_s, *job.command],
                               stdin=subprocess.DEVNULL, stdout=job.output, stderr=job.output)
    signal.signal(signal.SIGTERM, lambda *_: os.kill(process.pid, signal.SIGTERM))
    while (ended := os.wait())[0] != process.pid:
        pass
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    end_orphans()
    status = os.waitstatus_to_exitcode(ended[1])
    return status if status >= 0 else 128 - status


class Record:
    """The names of the jobs that have passed in earlier runs. Without a path it stays empty."""

    def __init__(self, path):
        self.path = path and pathlib.Path(path)
        self.names = set(self.path.read_text().splitlines() if path and self.path.exists() else [])

    def add(self, job):
        if self.path:
            self.names.add(job.name)
            with self.path.open('a') as file:
                print(job.name, file=file)

    def close(self, jobs):
        """When all jobs have passed, the next run begins anew."""
        if self.path and all(job.name in self.names for job in jobs if job.part != 'build'):
            self.path.unlink()


class Pool:
    def __init__(self, jobs, log, record):
        self.jobs = {job.name: job for job in jobs}
        self.waiting, self.running = list(jobs), {}
        self.log, self.record, self.begun = log, record, time.monotonic()
        self.last_start = self.begun + 60 * float(os.environ.get('MINUTES') or 'inf')
        self.passed, self.failed, self.skipped = [], [], []

    def say(self, line):
        print(line, flush=True)
        print(line, file=self.log, flush=True)

    def count(self, line):
        if line.startswith('not ok '):
            self.failed.append(line[7:])
        elif line.startswith('ok '):
            (self.skipped if ' # skipped' in line else self.passed).append(line[3:])

    def fail(self, job, why):
        job.is_good = False
        self.failed.append(f'{job.name}: {why}')
        self.say(f'not ok {job.name}: {why}')

    def start(self, job):
        job.output = tempfile.TemporaryFile('w+', errors='replace')
        job.begun_s = time.monotonic() - self.begun
        pid = os.fork()
        if pid == 0:
            status = 125
            try:
                status = supervise(job)
            finally:
                os._exit(status)
        self.running[pid] = job

    def start_ready(self):
        if time.monotonic() > self.last_start:
            return
        for job in list(self.waiting):
            needs = [self.jobs[name] for name in job.needs if name in self.jobs]
            bad = [need.name for need in needs if need.is_good is False]
            has_room = sum(other.lane == job.lane for other in self.running.values()) < LANES[job.lane][0]
            if bad:
                job.is_good = False
                self.skipped.append(f'{job.name} # skipped: {bad[0]} has failed')
            elif has_room and all(need.is_good for need in needs):
                self.start(job)
            else:
                continue
            self.waiting.remove(job)

    def judge(self, job, status):
        with job.output:
            job.output.seek(0)
            lines = job.output.read().splitlines()
        for line in lines:
            print(line, file=self.log)
            if re.match('ok |not ok |# ', line):
                print(line)
                self.count(line)
        job.is_good = not any(line.startswith('not ok ') for line in lines)
        if status == OVER_LIMIT:
            self.fail(job, f'over its limit of {job.limit_s} s')
        elif status != 0 and job.is_good:
            print(*(f'# {line}' for line in lines[-25:]), sep='\n')
            self.fail(job, f'exit status {status}')
        elif job.is_good and not any(line.startswith('ok ') for line in lines):
            self.fail(job, 'ran no test')
        if job.is_good and job.part != 'build' and not any(' # skipped' in line for line in lines):
            self.record.add(job)
        print(f'# took {job.figures()}', file=self.log, flush=True)
        sys.stdout.flush()

    def run(self):
        while self.start_ready() or self.running:
            pid, status, usage = os.wait4(-1, 0)
            job = self.running.pop(pid)
            job.wall_s = time.monotonic() - self.begun - job.begun_s
            job.cpu_s = usage.ru_utime + usage.ru_stime
            self.judge(job, os.waitstatus_to_exitcode(status))
        if self.waiting:
            self.failed.append(f'{len(self.waiting)} jobs have not begun; run the check again')

    def stop(self):
        """Each job gets the time to take its cluster down, however often the signal comes."""
        for number in signal.SIGINT, signal.SIGTERM:
            signal.signal(number, signal.SIG_IGN)
        for pid in self.running:
            os.kill(pid, signal.SIGTERM)
        for pid in self.running:
            os.waitpid(pid, 0)

    def report(self, may_skip):
        """Returns whether all is well."""
        jobs = [job for job in self.jobs.values() if job not in self.waiting]
        self.say('== the ten slowest')
        for job in sorted(jobs, key=lambda job: -job.wall_s)[:10]:
            self.say(job.figures())
        self.say('== the parts')
        for part in dict.fromkeys(job.part for job in jobs):
            its = [job for job in jobs if job.part == part]
            self.say(f'{sum(job.wall_s for job in its):5.0f} s, {sum(job.cpu_s for job in its):4.0f} s of CPU, '
                     f'until {max(job.begun_s + job.wall_s for job in its):4.0f} s: {part}, {len(its)} jobs')
        self.say(f'took {time.monotonic() - self.begun:.0f} s, and {sum(job.cpu_s for job in jobs):.0f} s of CPU on {CORES} cores; '
                 f'details in {self.log.name}')
        for line in self.skipped:
            self.say(f'SKIPPED {line}')
        for line in self.failed:
            self.say(f'FAILED {line}')
        if self.skipped and not may_skip:
            self.say('This check fails when a test is skipped: give the test what it needs.')
        self.say(f'{len(self.passed)} passed, {len(self.failed)} failed, {len(self.skipped)} skipped')
        return not self.failed and (may_skip or not self.skipped)


def choose(jobs, words, passed):
    """The jobs that the words name, or all tests that have not passed, with what they need."""
    groups = {group for job in jobs for group in job.groups}
    names = set() if words else {job.name for job in jobs if job.part != 'build'} - passed
    for word in words:
        named = {job.name for job in jobs if word in (job.groups if word in groups else job.name)}
        if not named:
            sys.exit(f'no part, subject or test of this check is called {word}; try {", ".join(sorted(groups))}')
        names |= named
    for job in reversed(jobs):  # what a job needs stands before it
        if job.name in names:
            names.update(job.needs)
    return [job for job in jobs if job.name in names]


def main():
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    path, check, *words = sys.argv[1:]
    jobs = [Job(line) for line in sys.stdin]
    record = Record(os.environ.pop('PASSED', None))
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with open(path, 'w') as log:
        pool = Pool(choose(jobs, words, record.names), log, record)
        if record.names and not words:
            pool.say(f'# {len(record.names)} jobs have passed before; to begin anew, remove {record.path}')
        try:
            pool.run()
        except KeyboardInterrupt:
            pool.stop()
            sys.exit(130)
        record.close(jobs)
        sys.exit(not pool.report(may_skip=check == 'quick'))


if __name__ == '__main__':
    main()
