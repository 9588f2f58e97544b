"""One job of pool.py: its line, its queue, and the process that runs it within its limit."""
import collections
import contextlib
import ctypes
import os
import pathlib
import signal
import subprocess
import tempfile
import time

from deadline import patiently

CORES = len(os.sched_getaffinity(0))
# width: jobs at a time. has_clock: the limit is wall time, else CPU time. avoids: queues that never run beside it.
# Tests with leases and elections fail when they get no processor. So all that only computes runs in the time that they leave.
Queue = collections.namedtuple('Queue', 'width nice has_clock avoids')
QUEUES = {
    'builds': Queue(1, 5, False, {'clusters', 'sleeps', 'installs', 'emulates'}),
    'installs': Queue(1, 0, True, {'clusters', 'sleeps', 'builds', 'emulates'}),
    'emulates': Queue(CORES, 0, True, {'builds', 'installs', 'clusters', 'sleeps'}),  # a virtual machine uses a whole core
    'clusters': Queue(CORES * 3 // 2, 0, True, {'builds', 'installs', 'emulates'}),  # a script waits for most of its time
    'sleeps': Queue(max(1, CORES // 2), 0, True, {'builds', 'installs', 'emulates'}),  # clusters that need about a fifth of a core
    'waits': Queue(3 * CORES, 0, True, set()),
    'computes': Queue(CORES, 19, False, set()),
}
PR_SET_CHILD_SUBREAPER = 36
OVER_LIMIT = 124  # the exit status of timeout(1)
ASLEEP = 123
POLL_S = 0.5


class Job:
    def __init__(self, line):
        self.name, self.queue, limit, needs, inputs, self.stamp, *self.command = line.rstrip('\n').split('\t')
        self.groups = self.name.split('/')[:2 if self.name.split(' ')[0].count('/') > 1 else 1]
        self.part = self.groups[0]
        self.limit_s, self.needs, self.inputs = int(limit), needs.split(), inputs.split()
        self.hash = None  # also if its inputs are unknown
        self.has_run = self.is_interrupted = False
        self.is_doubtful = False  # it has skipped a test, or its inputs have changed under it
        self.is_good = None  # until it has ended
        self.begun_s = self.wall_s = self.cpu_s = 0

    def has_passed_before(self):
        return self.is_good is True and not self.has_run

    def has_shown_failure(self):
        """While it runs."""
        return b'\nnot ok ' in b'\n' + os.pread(self.output.fileno(), os.fstat(self.output.fileno()).st_size, 0)

    def figures(self):
        return f'{self.wall_s:5.0f} s, {self.cpu_s:4.0f} s of CPU, from {self.begun_s:4.0f} s on: {self.name}'

    def start(self):
        """Returns the pid of the supervisor. Its exit status and its CPU time are the job's."""
        self.has_run = True
        self.output = tempfile.TemporaryFile('w+', errors='replace')
        pid = os.fork()
        if pid == 0:
            status = 125
            try:
                status = supervise(self)
            finally:
                os._exit(status)
        return pid

    def take_lines(self):
        with self.output:
            self.output.seek(0)
            return self.output.read().splitlines()

    def fault(self, status, lines):
        """Why the job has failed, if its lines do not say so. Else None."""
        if status == OVER_LIMIT:
            return f'over its limit of {f"{patiently(self.limit_s)} s" if QUEUES[self.queue].has_clock else f"{self.limit_s} s of CPU"}'
        if status == ASLEEP and not QUEUES[self.queue].has_clock:
            return f'it hangs: no CPU time in {self.limit_s} s'
        if any(line.startswith('not ok ') for line in lines):
            return None
        if status != 0:
            return f'exit status {status}'
        return None if any(line.startswith('ok ') for line in lines) else 'ran no test'


def children(pid):
    found = []
    for path in pathlib.Path(f'/proc/{pid}/task').glob('*/children'):
        with contextlib.suppress(OSError):  # the thread has ended
            found += map(int, path.read_text().split())
    return found


def cpu_below(pid):
    """Seconds of CPU of all descendants, living or reaped, and whether one of them is stopped, or waits for a processor or a disk."""
    ticks, is_held = 0, False
    todo = [pid]
    for process in todo:
        with contextlib.suppress(OSError):  # it has ended
            state, *fields = pathlib.Path(f'/proc/{process}/stat').read_text().rsplit(')', 1)[1].split()
            ticks += sum(map(int, fields[12 if process == pid else 10:14]))  # utime, stime, cutime, cstime
            is_held |= process != pid and state in 'RDT'
            todo += children(process)
    return ticks / os.sysconf('SC_CLK_TCK'), is_held


class CpuWatch:
    """Ends a job that has used up its CPU time. A job that only sleeps would never do so: it ends after a sleep of that length."""

    def __init__(self, limit_s, pid):
        self.limit_s, self.pid = limit_s, pid
        self.cpu_s = self.asleep_s = 0
        self.verdict = None
        signal.signal(signal.SIGALRM, self.look)
        signal.setitimer(signal.ITIMER_REAL, POLL_S)

    def look(self, *_):
        cpu_s, is_held = cpu_below(os.getpid())
        self.asleep_s = 0 if is_held or cpu_s != self.cpu_s else self.asleep_s + POLL_S
        self.cpu_s = cpu_s
        self.verdict = OVER_LIMIT if cpu_s > self.limit_s else ASLEEP if self.asleep_s > self.limit_s else None
        if self.verdict:
            terminate(self.pid)
        else:
            signal.setitimer(signal.ITIMER_REAL, POLL_S)


def terminate(pid):
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGTERM)


def end_orphans():
    """Kills and reaps what a job has left behind. It gives up on a process that hangs in the kernel."""
    with contextlib.suppress(OSError):  # no child is left
        for _ in range(100):
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass
            for pid in children(os.getpid()):
                os.kill(pid, signal.SIGKILL)
            time.sleep(0.05)


def supervise(job):
    """In a process of its own, which adopts the job's daemons, so that their CPU time counts. Returns the exit status."""
    os.setsid()
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    queue = QUEUES[job.queue]
    os.nice(queue.nice)
    with contextlib.suppress(OSError):  # where Linux shares the processors among sessions first, see sched(7)
        pathlib.Path('/proc/self/autogroup').write_text(str(queue.nice))
    # With 0, timeout(1) has no limit. It still passes SIGTERM on, and kills 20 s later.
    process = subprocess.Popen(['timeout', '-k', '20', str(patiently(job.limit_s) if queue.has_clock else 0), *job.command],
                               stdin=subprocess.DEVNULL, stdout=job.output, stderr=job.output)
    signal.signal(signal.SIGTERM, lambda *_: terminate(process.pid))
    watch = None if queue.has_clock else CpuWatch(job.limit_s, process.pid)
    while (ended := os.wait())[0] != process.pid:
        pass
    for number in signal.SIGTERM, signal.SIGALRM:
        signal.signal(number, signal.SIG_IGN)
    end_orphans()
    if watch and watch.verdict:
        return watch.verdict
    status = os.waitstatus_to_exitcode(ended[1])
    return status if status >= 0 else 128 - status
