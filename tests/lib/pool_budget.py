"""The budgets of a check, and the jobs that take turns in what the others leave of them."""

# What a job is taken to cost until it has run here: more than most scripts do. Without a cluster, what clang-tidy or a plant does.
UNKNOWN_CPU_S, UNKNOWN_WALL_S, UNKNOWN_COMPUTING_S = 30, 120, 1
# Turns end after this share of a check's minutes. The rest is for the start of check.sh, and for the end of interrupted jobs.
TURNS_SHARE = 0.95


class Budgets:
    """One column of a table like tests/parts/budgets.txt."""

    def __init__(self, path, check):
        with open(path) as file:
            head, *rows = (line.split() for line in file if line.strip() and not line.startswith('#'))
        column = {row[0]: float(row[head.index(check)]) for row in rows if check in head and row[head.index(check)] != '-'}
        self.wall_s = 60 * column.pop('minutes', float('inf'))
        self.turns_end_s = TURNS_SHARE * self.wall_s
        self.cpu_s = {tuple(parts.split('+')): seconds for parts, seconds in column.items()}

    def of_part(self, part):
        """The parts that share its budget, and their seconds of CPU."""
        return next((row for row in self.cpu_s.items() if part in row[0]), ((part,), float('inf')))

    def warnings(self, jobs, wall_s):
        """Jobs that have passed before count with their cost of then, because the budgets are for a fresh clone."""
        for parts, budget_s in self.cpu_s.items():
            used_s = sum(job.cpu_s for job in jobs if job.part in parts)
            if used_s > budget_s:
                yield f'{" and ".join(parts)}: {used_s:.0f} s of CPU, and the budget is {budget_s:.0f} s'
        if wall_s > self.wall_s:
            yield f'the check: {wall_s / 60:.1f} minutes, and the budget is {self.wall_s / 60:.0f}'


class Turn:
    """Chooses among the jobs that take turns.

    Each new build of their programs gets one turn. In each part it takes the jobs that have waited longest, until the next one does not
    fit into the budget. With the same programs a later check takes the same jobs, so it has nothing to run.

    A job has changed if it is new in its part, or its stamp is. It then does not wait for new programs, but it must fit, too: each check
    spends at most one budget on such jobs. Only a job that has failed runs whatever it costs.
    """

    def __init__(self, record, budgets, inputs, jobs):
        self.record, self.budgets = record, budgets
        programs = inputs.of_programs(jobs)
        if record.turn.get('programs') != programs or 'ended_parts' not in record.turn:
            record.turn = {'programs': programs, 'names': [], 'ended_parts': []}
        known_parts = {job.part for job in jobs if 'stamp' in record.of(job)}
        for job in jobs:
            record.of(job).setdefault('stamp', '' if job.part in known_parts else job.stamp)
        record.save()

    def has_changed(self, job):
        return self.record.of(job)['stamp'] != job.stamp

    def has_failed(self, job):
        return self.record.of(job).get('is_good') is False

    def cpu_s(self, job):
        unknown_s = UNKNOWN_CPU_S if job.queue in ('clusters', 'sleeps') else UNKNOWN_COMPUTING_S
        return job.cpu_s if job.is_good is not None else self.record.of(job).get('cpu_s', unknown_s)

    def fits(self, job, others, now_s):
        """The first job of a part always fits. Else one that is too large for any turn would never run."""
        parts, budget_s = self.budgets.of_part(job.part)
        # The pool can interrupt a job that only computes, but not a cluster.
        wall_s = self.record.of(job).get('wall_s', UNKNOWN_WALL_S) if job.queue != 'computes' else 0
        if now_s + wall_s >= self.budgets.turns_end_s:
            return False
        return (not any(one.stamp and one.part == job.part and one.name in self.record.turn['names'] for one in others) or
                sum(self.cpu_s(one) for one in (job, *others) if one.part in parts) <= budget_s)

    def takes(self, job, others, now_s):
        """Whether the job runs now. `others` have run, have passed before, or will run in any case."""
        turn = self.record.turn
        if self.has_failed(job):
            return True
        if self.has_changed(job) or job.name in turn['names']:
            if not self.fits(job, [one for one in others if not one.has_passed_before()], now_s):
                return False
        elif job.part in turn['ended_parts']:
            return False
        elif not self.fits(job, others, now_s):
            turn['ended_parts'].append(job.part)
            return False
        if job.name not in turn['names']:
            turn['names'].append(job.name)
        return True

    def passed(self, job):
        self.record.of(job)['stamp'] = job.stamp
