"""Probes for the features of FUSE that older kernels lack. Only the documented error counts as a missing feature.

A mount could cause that error, too. So it fails a test on a kernel whose version certainly has the feature.
"""
import errno
import mmap
import os
import re
import tempfile


def lacks(error, number, since):
    if error.errno != number or tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) >= since:
        raise error
    return True


def has_nameless_files(directory):
    try:
        os.close(os.open(directory, os.O_TMPFILE | os.O_RDWR))
    except OSError as error:
        return not lacks(error, errno.EOPNOTSUPP, (6, 1))
    return True


def open_nameless(directory):
    """A descriptor by O_TMPFILE, or else that of an unlinked file."""
    if has_nameless_files(directory):
        return os.open(directory, os.O_TMPFILE | os.O_RDWR)
    file, name = tempfile.mkstemp(dir=directory)
    os.unlink(name)
    return file


def maps_direct_files(path):
    """`path` is a file that is not empty."""
    file = os.open(path, os.O_RDWR | os.O_DIRECT)
    try:
        mmap.mmap(file, 0).close()
    except OSError as error:
        return not lacks(error, errno.ENODEV, (6, 6))
    finally:
        os.close(file)
    return True
