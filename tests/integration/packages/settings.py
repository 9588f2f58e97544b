"""Prints the settings in the JSON listings on standard input, without use, times and numbers of inodes."""
import json
import sys

text, lines = sys.stdin.read().strip(), []
while text:
    listing, end = json.JSONDecoder().raw_decode(text)
    text = text[end:].strip()
    if isinstance(listing, list):
        lines += [['user', q['uid'], q['export'], q['bytes_max'], q['files_max']] if 'uid' in q else
                  ['quota', q['path'], q['bytes_max'], q['files_max']] for q in listing if q['bytes_max']]
        continue
    for c in listing.get('clients', []):
        if c['name'] not in ('site-a', 'site-b', 'mirror-receiver') and not c['name'].startswith('web-'):
            lines.append(['client'] + [c[key] for key in 'name only read_only admin squash_root watch names as_uid as_gid space_limit'.split()])
    lines += [['schedule', *s.values()] for s in listing.get('schedules', [])]
print('\n'.join(sorted(' '.join(map(str, line)) for line in lines)))
