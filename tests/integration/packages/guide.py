#!/usr/bin/env python3
"""Reads the commands of a page of the guide, and what the page says that they print.

usage: guide.py steps PAGE               one line for each step: LINE-NUMBER, PLACE and TEXT, with tabs between them
       guide.py shows PAGE LINE-NUMBER   fails unless standard input has each line that the page shows for that step

PLACE is the host of a prompt, "prose" for a command within a sentence, or "block" for an indented line that follows no prompt.
Numbers with their units and ids may differ from those of the page, and "…" stands for anything."""
import re, sys


def steps(page):
    """Each is (line number, place, text, the lines that it shows)."""
    text, found, shown = open(page, encoding='utf-8').read(), [], None
    for number, line in enumerate(text.split('\n'), 1):
        if line.lstrip().startswith('```'):
            sys.exit(f'{page}:{number}: indent this block, so that the test runs it')
        if prompt := re.fullmatch(r' {4,}(\w+)\$ (.*)', line):
            found.append((number, prompt[1], prompt[2], shown := []))
        elif not line.startswith('    '):
            shown = None
        elif shown is None:
            found.append((number, 'block', line.strip(), [line]))
        else:
            shown.append(line)
    for span in re.finditer(r'`([^`]*)`', text):
        if re.match(r'(sudo|ssh|rsync)\s', span[1]):
            found.append((text.count('\n', 0, span.start()) + 1, 'prose', ' '.join(span[1].split()), []))
    return sorted(found)


def plain(line):
    return re.sub(r'\b[0-9a-f]{8}\b|\d+([.,]\d+)*( ([KMG]iB|B|m?s)\b)?', '#', ' '.join(line.split()))


def is_among(shown, said):
    pattern = '.*'.join(re.escape(plain(part)) for part in re.split('[0-9a-f]*…', shown))
    return any(re.fullmatch(pattern, plain(line)) for line in said)


if sys.argv[1] == 'steps':
    for step in steps(sys.argv[2]):
        print(*step[:3], sep='\t')
else:
    said = sys.stdin.buffer.read().decode(errors='replace').splitlines()
    shown = next(step[3] for step in steps(sys.argv[2]) if step[0] == int(sys.argv[3]))
    sys.exit('\n'.join(f'the page shows: {line.strip()}' for line in shown if not is_among(line, said)) or None)
