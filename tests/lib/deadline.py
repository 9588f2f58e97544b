"""How long a test waits for what must happen. CAIRN_SLOWNESS=3 makes each such wait three times as long."""
import os
import time


def patiently(seconds):
    return seconds * int(os.environ.get('CAIRN_SLOWNESS') or 1)


def after(seconds):
    """The deadline, for time.monotonic()."""
    return time.monotonic() + patiently(seconds)
