"""Saves files until the power fails, after it has checked what the earlier rounds have left.

usage: saves.py MOUNT SHARED-DIRECTORY check|save ROUND
"""
import itertools
import os
import random
import sys

mount, shared, step, round_name = sys.argv[1:]
os.chdir(mount)


def text(name):
    return name.encode().ljust(50) * random.Random(name).randrange(1, 3000)


def get(name):
    with open(name, "rb") as file:
        return file.read()


def put(name, data, flags=0, syncs=False):
    file = os.open(name, os.O_WRONLY | os.O_CREAT | flags)
    os.write(file, data)
    if syncs:
        os.fsync(file)
    os.close(file)


def check():
    synced, log, settings = get(f"{shared}/synced").decode().split(), get("log"), get("settings")
    assert len(synced) > 20 and b"\0" not in log
    for name in synced:
        assert get(name) == text(name) and name.encode() in log.split(), name
        series, number = name.split(".")
        before = f"unsynced-{series}.{int(number) - 1}"  # an fsync waits for all files that were closed before
        assert number == "0" or get(before) == text(before), before
    for name in os.listdir():
        assert not name.startswith("unsynced") or text(name).startswith(get(name)), name
    assert settings == text(settings[:50].decode().strip())


def save():
    for number in itertools.count():
        name = f"file{round_name}.{number}"
        put(name, text(name), syncs=True)
        put("log", f"{name}\n".encode(), os.O_APPEND, syncs=True)
        put(f"{shared}/synced", f"{name}\n".encode(), os.O_APPEND)
        put(f"unsynced-{name}", text(f"unsynced-{name}"))
        put("new", text(name), os.O_TRUNC)
        os.rename("new", "settings")
        if number == 20:
            put(f"{shared}/told-busy", b"")


check() if step == "check" else save()
