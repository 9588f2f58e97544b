"""The hash of a job: its command, its inputs, the environment and the machine. The working directory is the top of the tree.

The inputs are words, and a later word overrules an earlier one:

    PATTERN     the files of the tree that match, tracked or new. `*` matches slashes, too
    !PATTERN    but not these
    /FILE       a file outside git's view, such as a program of a build
    /DIRECTORY  all executable files below it

A job without inputs has no hash, and always runs. So does one with a word that names nothing, and each job outside a git clone.

Run as a program, it prints the hash of the sources.
"""
import fnmatch
import functools
import hashlib
import os
import re
import subprocess

# Each variable of the environment counts, but for those of the terminal and the login, and the runner's own.
IGNORED_VARIABLES = re.compile(r'_|PWD|OLDPWD|SHLVL|COLUMNS|LINES|WINDOWID|DISPLAY|STY|(SSH|TMUX|XDG_SESSION|DBUS).*|MINUTES|AGAIN|FIRST_SEED')
NO_SETTINGS = re.compile(r'CAIRN_.*|.*SAN_OPTIONS|AGAIN|HOME|PATH|PWD|TMPDIR|LANG|TERM|USER')
# The installed packages stand for all programs, libraries and headers of the system.
COMMON_FILES = ['/var/lib/dpkg/status', os.path.join(os.path.dirname(os.path.abspath(__file__)), 'pool_job.py')]
VERDICT = 'tests/parts/release-times.txt'
# What a release adds after its check.
NOT_SOURCES = [VERDICT, 'tests/golden/releases/*.tar.xz', 'tests/golden/released-levels.txt']


def test_settings():
    """The variables of the environment that a test reads, such as SEEDS or ONLY. They can make it weaker."""
    reads = r"""(?:setting\("|is_listed\("|getenv\("|environ\.get\('|\$\{)\K[A-Z][A-Z_]*(?=["']|:-)"""
    found = subprocess.run(['git', 'grep', '-ohP', reads, '--', 'tests'], stdout=subprocess.PIPE, text=True).stdout.split()
    return sorted(name for name in set(found) & set(os.environ) if not NO_SETTINGS.fullmatch(name))


def digest(value):
    return hashlib.sha256(repr(value).encode()).hexdigest()[:32]


@functools.cache
def contents_digest(path, _version):
    with open(path, 'rb') as file:
        return hashlib.sha256(file.read()).hexdigest()


def file_digest(path):
    """Of mode and contents. None if there is no such file."""
    try:
        s = os.stat(path)
        return f'{s.st_mode:o} {contents_digest(path, (s.st_ino, s.st_size, s.st_mtime_ns, s.st_ctime_ns))}'
    except OSError:
        return None


def tree_files():
    """Each file, and whether git tracks it: some tests see only those. Empty outside a clone."""
    try:
        listed = subprocess.run(['git', 'ls-files', '-z', '-t', '--cached', '--others', '--exclude-standard'],
                                capture_output=True, text=True).stdout
    except FileNotFoundError:
        return {}
    return {entry[2:]: entry[0] != '?' for entry in listed.split('\0') if entry}


def built_files(word):
    if not os.path.isdir(word):
        return [word] if os.path.exists(word) else []
    paths = (os.path.join(directory, name) for directory, _, names in os.walk(word) for name in names)
    return [path for path in paths if os.access(path, os.X_OK)]


class Inputs:
    """A view of the files at one moment. Make a new one after each wait."""

    def __init__(self):
        self.tree = tree_files()
        self.file_digest = functools.cache(file_digest)
        self.matches = functools.cache(self.matches)

    def matches(self, word):
        return built_files(word) if word.startswith('/') else fnmatch.filter(self.tree, word)

    def files(self, job):
        """None if they are unknown."""
        found = set()
        for word in job.inputs:
            if word.startswith('!'):
                found.difference_update(fnmatch.filter(found, word[1:]))
            elif self.matches(word):
                found.update(self.matches(word))
            elif not (word.startswith('/') and os.path.isdir(word)):  # a directory may have no program yet
                return None
        return found if found and self.tree else None

    def of_files(self, paths):
        return digest([(path, self.tree.get(path), self.file_digest(path)) for path in sorted(paths)])

    def of_sources(self):
        """Of the names and contents of the whole tree. It is the same in each clone."""
        paths = (path for path in sorted(self.tree) if not any(fnmatch.fnmatch(path, pattern) for pattern in NOT_SOURCES))
        return digest([(path, found.split()[1]) for path in paths if (found := self.file_digest(path))])

    def of_programs(self, jobs):
        """Of all that these jobs take from builds."""
        return self.of_files({path for job in jobs for path in self.files(job) or [] if path.startswith('/')})

    def of_job(self, job):
        files = self.files(job)
        environment = sorted(item for item in os.environ.items() if not IGNORED_VARIABLES.fullmatch(item[0]))
        return files and digest([job.command, self.of_files(files.union(COMMON_FILES)), environment, os.uname().release, os.getuid()])


if __name__ == '__main__':
    print(Inputs().of_sources())
