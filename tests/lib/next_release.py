#!/usr/bin/env python3
"""Builds stand-ins for later releases from this tree, for tests of upgrades.

usage: next_release.py DIRECTORY

DIRECTORY/next knows the highest level of this tree, and one more. That level adds a field to every message and record, and to attributes, callers and figures.
It always fills that field where no log entry or row can get it, and everywhere once it has heard of the level. It also brings a client level.
DIRECTORY/later is the same, but knows only that level and the next. Both are laid out like a build.
"""
import os
import pathlib
import re
import shutil
import subprocess
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
LEVEL = int(re.search(r'level_max = (\d+)', (TOP / 'common/base/level.c').read_text())[1]) + 1
PROGRAMS = ['tools/cairn', 'fuse/cairn-mount', 'metaserver/cairn-metaserver', 'chunkserver/cairn-chunkserver']


def change(path, pattern, replacement):
    text, count = re.subn(pattern, replacement.replace('NEW_LEVEL', str(LEVEL)), path.read_text(), flags=re.M)
    if count == 0:
        sys.exit(f'not ok build/next: {path.name} has no {pattern}')
    path.write_text(text)


def logged_names(source):
    """Commands, their replies, and the records in them. Rows hold locks and xattrs."""
    commands = re.findall(r'^COMMAND\((\w+), \w+, \w+, (\w+)', (source / 'metaserver/fs/ops.tbl').read_text(), re.M)
    names = {name for command in commands for name in command} | {'error_r', 'lock', 'xattr'}
    table = (source / 'common/wire/messages.tbl').read_text()
    for name, fields in re.findall(r'^MSG\(\w+, (\w+),(.*?)^END', table, re.M | re.S):
        if name in names:
            names |= set(re.findall(r'LIST\((\w+),', fields))
    return names


def add_level(source):
    wire = source / 'common/wire'
    logged = logged_names(source)
    change(wire / 'messages.tbl', r'^END\((\w+)\)', r'    FIELD(u32, of_next_level, NEW_LEVEL)\nEND(\1)')
    rules = ''.join(f'#define ADDED_{name} {"(heard_level >= NEW_LEVEL ? 7 : 0)" if name in logged else 7}\n'
                    for name in re.findall(r'^END\((\w+)\)', (wire / 'messages.tbl').read_text(), re.M))
    change(wire / 'codec.c', r'^/\* ---- pass 1', rules + r'\g<0>')
    for kind, is_record in (('rec', 'true'), ('msg', 'false')):
        change(wire / 'codec.c', f'const bool is_record = {is_record};',
               rf'\g<0> struct {kind}_##name copy = *m; copy.of_next_level = ADDED_##name; m = &copy;')
    change(wire / 'types.h', r'^};\ntypedef struct wire_(caller|attr) ', r'    uint32_t of_next_level;\n\g<0>')
    change(wire / 'types.h', r'^(#define TARGET_FIGURES.*\n(?:.*\\\n)*.*)', r'\1 X(of_next_level, NEW_LEVEL)')
    change(source / 'services/web/metrics.c', r'== sizeof\(struct wire_figures\)', r'< sizeof(struct wire_figures)')
    change(wire / 'types.h', r'^enum wire_role', r'extern _Atomic unsigned heard_level;\n\g<0>')
    change(wire / 'prim.c', r'^(#define (CALLER|ATTR)_FIELDS.*\n(?:.*\\\n)*.*)', r'\1 X(u32, of_next_level, NEW_LEVEL)')
    change(wire / 'prim.c', r'^void put_(caller|attr)\(.*\n{', r'\g<0> v.of_next_level = heard_level >= NEW_LEVEL ? 7 : 0;')
    change(wire / 'prim.c', r'^void put_figures\(.*\n{', r'\g<0> v.of_next_level = 7;')
    change(wire / 'prim.c', r'^static uint8_t \*grow', r'_Atomic unsigned heard_level;\n\g<0>')
    change(source / 'common/base/level.h', r'return (level < LEVEL_OF_CLIENTS)', r'return level >= NEW_LEVEL ? NEW_LEVEL : \1')
    change(source / 'metaserver/fs/servers/op_cluster.c', r's->level = m->level;', r'heard_level = \g<0>')
    change(source / 'metaserver/fs/fs.c', r'^    fs->committed = fs->state;', r'\g<0> heard_level = fs->state.level;')
    change(source / 'chunkserver/target/heartbeat.c', r'^ +h->term_told = ', r'    heard_level = m->level;\n\g<0>')
    change(source / 'client/session.c', r'^static void hear_leases.*\n{', r'\g<0> heard_level = r->level;')


def build(source, into, name, level_min, level_max):
    change(source / 'common/base/level.c', r'this_program = .*;', f'this_program = {{PACKAGE_VERSION "+{name}", {level_min}, {level_max}}};')
    subprocess.run(['make', '-s', f'-j{os.cpu_count()}', *PROGRAMS], cwd=source, check=True, stdout=subprocess.DEVNULL)
    for program in PROGRAMS:
        (into / name / program).parent.mkdir(parents=True)
        shutil.copy(source / program, into / name / program)


def main():
    into = pathlib.Path(sys.argv[1]).resolve()
    shutil.rmtree(into, ignore_errors=True)
    source = into / 'source'
    shutil.copytree(TOP, source, symlinks=True, ignore=lambda at, names: ['build', '.git', 'autom4te.cache'] if at == str(TOP) else [])
    add_level(source)
    subprocess.run(['./configure', '-q', '--disable-dependency-tracking', 'CFLAGS=-O0 -w'], cwd=source, check=True)
    build(source, into, 'next', LEVEL - 1, LEVEL)
    build(source, into, 'later', LEVEL, LEVEL + 1)
    shutil.rmtree(source)
    print('ok build/next')


main()
