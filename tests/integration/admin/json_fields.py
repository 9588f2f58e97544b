"""Prints the fields of the JSON document on standard input, one path for each line, behind the label in argv[1]."""
import json
import sys


def fields(value, path):
    if isinstance(value, dict):
        for key, inner in value.items():
            yield f'{path}.{key}'
            yield from fields(inner, f'{path}.{key}')
    elif isinstance(value, list):
        for inner in value:
            yield from fields(inner, path + '[]')


print('\n'.join(sorted(set(fields(json.load(sys.stdin), sys.argv[1] + ': ')))))
