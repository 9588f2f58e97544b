"""The steps of t0064 that need more than a shell. usage: calls.py STEP MOUNT SECOND-MOUNT"""
import fcntl, os, struct, sys

step, one, two = sys.argv[1:4]


def moved_on():
    """By rename alone: mv would look at the new name first."""
    for name in 'todo', 'doing', 'done':
        os.makedirs(f'{one}/jobs/{name}')
    for job, known_by in enumerate(('mkdir', 'lookup', 'listing', 'rename')):
        for goal in 'done', 'todo':
            name = f'{job}-{goal}'
            if known_by == 'rename':
                os.mkdir(f'{one}/jobs/new'), os.rename(f'{one}/jobs/new', f'{one}/jobs/todo/{name}')
            else:
                os.makedirs(f'{one if known_by == "mkdir" else two}/jobs/todo/{name}/inner')
            if known_by == 'lookup':
                os.stat(f'{one}/jobs/todo/{name}/inner')
            if known_by == 'listing':
                os.listdir(f'{one}/jobs/todo')
            os.rename(f'{two}/jobs/todo/{name}', f'{two}/jobs/doing/{name}')
            os.rename(f'{one}/jobs/doing/{name}', f'{one}/jobs/{goal}/{name}')
            assert os.path.isdir(f'{two}/jobs/{goal}/{name}')


globals()[step]()
