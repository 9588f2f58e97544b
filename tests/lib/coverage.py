#!/usr/bin/env python3
"""Prints the share of Cairn's lines that have run in a build with --enable-coverage, by directory.

usage: coverage.py BUILD-DIRECTORY

BUILD-DIRECTORY/coverage.txt gets the same for each file, with the numbers of the lines that have not run.
"""
import collections
import itertools
import json
import os
import pathlib
import subprocess
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
PRODUCT = ('common', 'client', 'metaserver', 'chunkserver', 'fuse', 'admin', 'transfer', 'services', 'tools')


def read_lines(build):
    """For each source, whether each of its lines has run. Several objects can have the same line."""
    has_run = collections.defaultdict(lambda: collections.defaultdict(bool))
    notes = [path.relative_to(build) for room in PRODUCT for path in (build / room).rglob('*.gcno')]
    if not notes:
        sys.exit(f'not ok coverage: {build} is not built with --enable-coverage')
    # It warns of each object that has never run.
    done = subprocess.run(['gcov', '--json-format', '--stdout', *notes], cwd=build, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, check=True)
    for report in done.stdout.splitlines():
        for file in json.loads(report)['files']:
            source = os.path.relpath((build / file['file']).resolve(), TOP)
            for line in file['lines'] if source.startswith(PRODUCT) and source.endswith(('.c', '.h')) else []:
                has_run[source][line['line_number']] |= line['count'] > 0
    return has_run


def row(name, lines):
    return f'{100 * sum(lines) / len(lines):5.1f} % of {len(lines):5} lines  {name}'


def missed_ranges(lines):
    for has_run, group in itertools.groupby(sorted(lines), lines.get):
        first, *rest = group
        if not has_run:
            yield f'{first}-{rest[-1]}' if rest else str(first)


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    build = pathlib.Path(sys.argv[1]).resolve()
    directories = collections.defaultdict(list)  # each with all that is below it
    with open(build / 'coverage.txt', 'w') as out:
        for source, lines in sorted(read_lines(build).items()):
            print(row(source, list(lines.values())), *missed_ranges(lines), file=out)
            for directory in pathlib.PurePath(source).parents:
                directories[directory] += lines.values()
    everything = directories.pop(pathlib.PurePath('.'))
    for directory, lines in sorted(directories.items()):
        print('#', row('  ' * (len(directory.parts) - 1) + str(directory), lines))
    print(f'{"ok" if any(everything) else "not ok"} coverage: {row("have run", everything).strip()}; details in {out.name}'.replace('  ', ' '))


main()
