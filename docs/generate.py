#!/usr/bin/env python3
"""Rewrites the parts of the documents that repeat a table of the source. `make generate` runs it.

    generate.py CAIRN           rewrites them. CAIRN is the built command, whose --help shows its tables
    generate.py CAIRN --check   changes nothing, and fails if one is stale; this is the test lint/generated

A generated region lies between two comments, "BEGIN GENERATED: NAME" and "END GENERATED". All text
outside these regions is written by hand. protocol.md is generated as a whole.
"""
import argparse
import os
import re
import subprocess
import sys
from pathlib import Path

REGION = re.compile(r'(^[^\n]*BEGIN GENERATED: (?P<name>[\w -]+?)(?: -->)?\n).*?(^[^\n]*END GENERATED)', re.M | re.S)
# A line of command_help in tools/cli/command.c.
OPTION = re.compile(r'^  (?:(?P<letter>-\w), |    )(?P<name>--\S+)(?: (?P<value>\S+))? +(?P<help>.*)', re.M)


def output_of(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, encoding='utf-8').stdout


def markdown_table(headings, rows):
    lines = ['| ' + ' | '.join(row) + ' |' for row in [headings, *rows]]
    lines.insert(1, '|---' * len(headings) + '|')
    return '\n' + '\n'.join(lines) + '\n\n'


# ---- cairn(1) ----

def roff(text):
    return text.replace('\\', r'\e').replace('-', r'\-')


def roff_usage(usage):
    """Literal words are bold, and placeholders, which are in upper case, are italic."""
    def style(word):
        font = 'I' if word[0].isupper() else 'B'
        return rf'\f{font}{roff(word[0])}\fR'
    return re.sub(r'[\w-]+', style, usage)


def roff_option(option):
    names = ', '.join(name for name in (option['letter'], option['name']) if name)
    usage = f"{names} {option['value']}" if option['value'] else names
    return ['.TP', roff_usage(usage), roff(option['help'])]


def is_common(option, usage):
    """The section OPTIONS describes these two. An entry lists --output only if its synopsis omits it."""
    return option['name'] == '--cluster' or (option['name'] == '--output' and '-o json' in usage)


def manual_entry(help_text):
    usage, summary = help_text.removeprefix('usage: ').splitlines()[:2]
    usage = usage.replace(' [--cluster X]', '').strip()
    lines = ['.TP', roff_usage(usage), roff(f'{summary[0].upper()}{summary[1:]}.')]
    options = [option for option in OPTION.finditer(help_text) if not is_common(option, usage)]
    if options:
        lines += ['.RS', *(line for option in options for line in roff_option(option)), '.RE']
    return '\n'.join(lines) + '\n'


def manual_entries(cairn, words=()):
    """{"cairn server drain": its entry, ...} for all commands that begin with these words."""
    name = ' '.join(['cairn', *words])
    help_text = output_of(cairn, *words, '--help')
    if not help_text.startswith(f'usage: {name} COMMAND '):
        return {name: manual_entry(help_text)}
    entries = {}
    for word in re.findall(r'^  (\S+) ', help_text, re.M):
        entries |= manual_entries(cairn, (*words, word))
    return entries


# ---- the settings and the rooms ----

def settings_table():
    table = Path('metaserver/fs/servers/config.tbl').read_text('utf-8')
    rows = []
    for name, columns in sorted(re.findall(r'^X\((\w+),(.*?")\)$', table, re.M | re.S)):
        default, values, meaning = re.findall(r'"(.*?)"', columns)
        rows.append([f'`{name}`', default, values, meaning])
    return markdown_table(['Name', 'Default', 'Values', 'Meaning'], rows)


def rooms_table():
    table = Path('tests/lint/rooms.txt').read_text('utf-8')
    rows = []
    for room, pure, duty in re.findall(r'^([\w/]+):.*\n(?: +(\(pure\) )?(.*))?', table, re.M):
        if not duty:
            sys.exit(f'# tests/lint/rooms.txt: add an indented line below {room} that states its responsibility')
        rows.append([f'`{room}` *' if pure else f'`{room}`', duty])
    return markdown_table(['room', 'responsibility'], rows)


# ---- the documents ----

def with_regions(path, regions):
    """The document with new contents in its regions. It must have each of them exactly once."""
    text = Path(path).read_text('utf-8')
    names = [region['name'] for region in REGION.finditer(text)]
    for name in sorted({*names, *regions}):
        if name not in regions:
            sys.exit(f'# {path}: "{name}" no longer exists; remove its region and its explanation')
        if names.count(name) != 1:
            sys.exit(f'# {path}: needs one pair of the comments "BEGIN GENERATED: {name}" and "END GENERATED"')
    return REGION.sub(lambda region: region[1] + regions[region['name']] + region[3], text)


def documents(cairn):
    """(path, what it should contain)"""
    yield 'docs/reference/protocol.md', output_of('awk', '-f', 'docs/make-protocol.awk', 'common/wire/messages.tbl')
    for path, regions in (('docs/reference/man/cairn.1', manual_entries(cairn)),
                          ('docs/reference/settings.md', {'settings': settings_table()}),
                          ('ARCHITECTURE.md', {'rooms': rooms_table()})):
        yield path, with_regions(path, regions)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('cairn', type=os.path.abspath)
    parser.add_argument('--check', action='store_true')
    arguments = parser.parse_args()
    os.chdir(Path(__file__).resolve().parent.parent)
    stale = {path: text for path, text in documents(arguments.cairn) if text != Path(path).read_text('utf-8')}
    if arguments.check:
        for path in stale:
            print(f'# {path} differs from its table; change only the table, and run `make generate` in a build directory')
        print('not ok lint/generated' if stale else 'ok lint/generated')
        return bool(stale)
    for path, text in stale.items():
        Path(path).write_text(text, 'utf-8')
        print(f'rewrote {path}')
    return False


sys.exit(main())
