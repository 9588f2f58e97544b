"""The parts of `soak` that a release needs, and the record of when each has last passed."""
import subprocess
import time

# Their seeds are fixed, so a job of theirs runs again only when its inputs have changed.
RELEASE_NEEDS = ('storms', 'packages', 'kernels', 'threads', 'analysis')
AGE_MAX_S = 24 * 3600


def present_commit():
    return subprocess.run(['git', 'describe', '--always', '--dirty', '--exclude=*'],
                          capture_output=True, text=True, check=False).stdout.strip() or 'unknown'


def has_proved(record, job):
    return job.is_good and not job.is_doubtful and not record.result(job).get('is_flaky')


def record_parts(record, jobs, commit):
    """Records each part whose jobs have all passed, and returns their names. `jobs` includes those that were not chosen."""
    passed = [part for part in dict.fromkeys(job.part for job in jobs)
              if part != 'build' and all(has_proved(record, job) for job in jobs if job.part == part)]
    for part in passed:
        record.parts[part] = {'commit': commit, 'passed_s': time.time()}
    record.save()
    return passed


def lacking_parts(record):
    return [part for part in RELEASE_NEEDS if time.time() - record.parts.get(part, {}).get('passed_s', 0) > AGE_MAX_S]


def refusal(record):
    """Why the record does not allow a release. None if it does."""
    parts = lacking_parts(record)
    return f'soak has not passed {", ".join(parts)} within the last day; run: ./check.sh soak {" ".join(parts)}' if parts else None


def pass_lines(record):
    """For the verdict of a release."""
    for part in RELEASE_NEEDS:
        entry = record.parts[part]
        yield f'# soak {part} passed at {entry["commit"]}, {time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(entry["passed_s"]))}'
