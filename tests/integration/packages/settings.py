"""Prints the settings in the JSON listings on standard input, without use, times and numbers of inodes."""
import json
import sys

text, lines = sys.stdin.read().strip(), []
while text:
    listing, end = json.JSONDecoder().raw_decode(text)
    text = text[end:].strip()
    for c in listing.get('clients', []):
        if c['name'] not in ('site-a', 'site-b', 'mirror-receiver') and not c['name'].startswith('web-'):
            lines.append(['client'] + [c[key] for key in 'name only read_only admin squash_root watch names as_uid as_gid space_bytes'.split()])
    lines += [['quota', q['path'], q['bytes_max'], q['files_max']] for q in listing.get('quotas', [])]
    lines += [['user', u['uid'], u['export'], u['bytes_max'], u['files_max']] for u in listing.get('users', []) if u['bytes_max']]
    lines += [['schedule', *s.values()] for s in listing.get('schedules', [])]
print('\n'.join(sorted(' '.join(map(str, line)) for line in lines)))
