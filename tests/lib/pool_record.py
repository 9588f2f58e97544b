"""What pool.py remembers between its runs: which hashes have passed or failed, what each job costs, whose turn it is, and when each part of a
soak has passed."""
import json
import os
import time

HASHES_MAX = 8  # for each job: enough for all checks on two branches. The oldest is forgotten, and its job runs again


class Record:
    """A JSON file. One that is missing or damaged is an empty record."""

    def __init__(self, path):
        self.path = path
        try:
            with open(path) as file:
                saved = json.load(file)
        except (OSError, ValueError):
            saved = {}
        self.jobs = saved.get('jobs', {})
        self.turn = saved.get('turn', {})
        self.parts = saved.get('parts', {})  # see pool_soak.py

    def save(self):
        with open(f'{self.path}.new', 'w') as file:
            file.write(json.dumps({'jobs': self.jobs, 'turn': self.turn, 'parts': self.parts}))
        os.replace(f'{self.path}.new', self.path)

    def of(self, job):
        """The job's entry. After a run it has ended_s, wall_s, cpu_s and is_good of the last one."""
        return self.jobs.setdefault(job.name, {'hashes': {}})

    def result(self, job):
        """Of the job's hash: is_good, test_count, wall_s and cpu_s of the last run, and is_flaky. Empty if it has not run."""
        return self.of(job)['hashes'].get(job.hash, {})

    def add(self, job, test_count):
        entry, before = self.of(job), self.result(job)
        entry.update(ended_s=time.time(), wall_s=job.wall_s, cpu_s=job.cpu_s, is_good=job.is_good)
        if not job.is_good:
            self.parts.pop(job.part, None)
        if job.hash:
            is_flaky = bool(before) and (before['is_flaky'] or before['is_good'] != job.is_good)
            entry['hashes'].pop(job.hash, None)
            entry['hashes'][job.hash] = {'is_good': job.is_good, 'test_count': test_count, 'is_flaky': is_flaky,
                                         'wall_s': job.wall_s, 'cpu_s': job.cpu_s}
            entry['hashes'] = dict(list(entry['hashes'].items())[-HASHES_MAX:])
        self.save()

    def add_interrupted(self, job):
        """It has no result, and goes to the end of its queue."""
        self.of(job).update(ended_s=time.time(), cpu_s=job.cpu_s)
        self.save()

    def forget(self, jobs):
        for job in jobs:
            self.of(job)['hashes'].pop(job.hash, None)
        self.save()
