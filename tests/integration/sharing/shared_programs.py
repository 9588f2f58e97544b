"""Programs of two hosts use the same repository and the same mailbox at once.

usage: shared_programs.py MOUNT OTHER git|maildir|queue
"""
import collections
import contextlib
import multiprocessing
import os
import subprocess
import sys
import time

import deadline
from share import together

ROUNDS = 30
MAILS = 200


def git(directory, *command, may_fail=False):
    done = subprocess.run(["git", "-C", directory, *command], capture_output=True, text=True, timeout=deadline.patiently(60))
    if done.returncode != 0 and not may_fail:
        sys.exit(f"# git {' '.join(command)}: {done.stdout}{done.stderr}")
    return done.stdout if done.returncode == 0 else None


def work(mount, who):
    """Each has a clone; who finds that the other one was first puts his work on top of that."""
    directory = f"{mount}/{who}"
    git(mount, "clone", "-q", f"{mount}/repository", directory)
    for number in range(ROUNDS):
        with open(f"{directory}/{who}{number}", "w") as file:
            file.write(f"{who}{number}\n" * 100)
        git(directory, "add", ".")
        git(directory, "commit", "-q", "-m", f"{who}{number}")
        while git(directory, "push", "-q", "origin", "HEAD:main", may_fail=True) is None:
            git(directory, "pull", "-q", "--rebase", "origin", "main")


def use_git(mounts):
    git(mounts[0], "init", "-q", "--bare", "-b", "main", "repository")
    git(mounts[0], "clone", "-q", "repository", "first")
    git(f"{mounts[0]}/first", "commit", "-q", "--allow-empty", "-m", "first")
    git(f"{mounts[0]}/first", "push", "-q", "origin", "HEAD:main")
    together((work, mounts[0], "a"), (work, mounts[1], "b"))
    wanted = sorted([f"{who}{number}" for who in "ab" for number in range(ROUNDS)] + ["first"])
    for mount in mounts:
        git(f"{mount}/repository", "fsck", "--full", "--strict")
        if sorted(git(f"{mount}/repository", "log", "--format=%s", "main").split()) != wanted:
            sys.exit(f"# commits are lost: {git(mount + '/repository', 'log', '--oneline', 'main')}")


def text(name):
    return f"Subject: {name}\n\n" + f"{name}\n" * 500


def deliver(box, who):
    for number in range(MAILS):
        name = f"{who}.{number}"
        with open(f"{box}/tmp/{name}", "w") as mail:
            mail.write(text(name))
            mail.flush()
            os.fsync(mail.fileno())
        os.link(f"{box}/tmp/{name}", f"{box}/new/{name}")
        os.unlink(f"{box}/tmp/{name}")


def collect(box, taken):
    """Two programs read the box; each mail belongs to who moves it first."""
    end = time.time() + 120
    while time.time() < end and len(os.listdir(f"{box}/cur")) < 2 * MAILS:
        for name in os.listdir(f"{box}/new"):
            try:
                os.rename(f"{box}/new/{name}", f"{box}/cur/{name}:2,S")
            except FileNotFoundError:
                continue
            with open(f"{box}/cur/{name}:2,S") as mail:
                taken.put((name, mail.read() == text(name)))


def use_maildir(mounts):
    boxes, taken = [f"{mount}/maildir" for mount in mounts], multiprocessing.Manager().Queue()
    for directory in "", "/tmp", "/new", "/cur":
        os.mkdir(boxes[0] + directory)
    together((deliver, boxes[0], "a"), (deliver, boxes[1], "b"), (collect, boxes[0], taken), (collect, boxes[1], taken))
    mails = collections.Counter(taken.get() for _ in range(taken.qsize()))
    wanted = collections.Counter((f"{who}.{number}", True) for who in "ab" for number in range(MAILS))
    if mails != wanted:
        sys.exit(f"# lost or torn: {wanted - mails}; twice or torn: {mails - wanted}")


def take_jobs(queue, start, taken):
    for number in range(MAILS):
        start.wait(60)
        with contextlib.suppress(FileNotFoundError):
            os.rename(f"{queue}/new/{number}", f"{queue}/taken/{number}")
            taken.put(number)


def use_queue(mounts):
    """Both hosts take each job at once. It has a second link, as a mail has during its delivery."""
    queue, shared = f"{mounts[0]}/queue", multiprocessing.Manager()
    for directory in "", "/tmp", "/new", "/taken":
        os.mkdir(queue + directory)
    for number in range(MAILS):
        open(f"{queue}/tmp/{number}", "w").close()
        os.link(f"{queue}/tmp/{number}", f"{queue}/new/{number}")
    start, taken = shared.Barrier(2), shared.Queue()
    together(*((take_jobs, f"{mount}/queue", start, taken) for mount in mounts))
    if taken.qsize() != MAILS:
        sys.exit(f"# {MAILS} jobs were taken {taken.qsize()} times")
    for mount in mounts * 2:  # a rename between two links of one file does nothing
        os.rename(f"{mount}/queue/tmp/0", f"{mount}/queue/taken/0")


{"git": use_git, "maildir": use_maildir, "queue": use_queue}[sys.argv[3]](sys.argv[1:3])
