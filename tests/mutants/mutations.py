"""The one-line changes that a C source allows, and how each is put behind a switch.

A change is an insertion that does nothing while MUTANT(n) is 0. So one build holds all changes of a draw, and a test can tell which of
them it reaches. The sources must be formatted by clang-format: a function's body begins and ends with a brace in the first column."""
import collections
import hashlib
import re

# at: the offset of the insertion. The id survives edits of other lines.
Mutation = collections.namedtuple('Mutation', 'id path line_number line what at insertion')

COMMENTS_AND_STRINGS = re.compile(r'''/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|^#(?:\\\n|[^\n])*''', re.S | re.M)
BODY = re.compile(r'^(\w[^;{}]*?)\n\{\n.*?^\}$', re.S | re.M)
# Statements that change no data, or that must be constant.
SPARED = re.compile(r'^ +((CHECK\w*|RULE|UNREACHABLE|log_\w+|\w+_assert\w*)\(|static |enum \{)[^;]*;', re.M)
# Without these calls a program only leaks, or says less.
IDLE_CALL = re.compile(r'free|.*_(free|release|destroy|unref|decref)|.*printf|f?puts|say\w*|count\w*')
CALL = re.compile(r'^ +(?:\(void\))?(?!(?:if|for|while|switch|return|sizeof)\b)([a-z]\w*)\(', re.M)
CALL_FOR_STATUS = re.compile(r'^ +(?:int )?(?:r|status|code|error) = (?=[a-z]\w*\()', re.M)
COMPARISON = re.compile(r'(?<=\s)(<=|>=|<|>)(?=\s)')
MOVED = {'<': '<=', '<=': '<', '>': '>=', '>=': '>'}


def blanked(pattern, text, filler):
    return pattern.sub(lambda match: re.sub(r'\S', filler, match[0]), text)


def behind_parentheses(code, at):
    """The offset behind the parenthesis that closes the first one from `at` on."""
    depth = 0
    for i in range(code.index('(', at), len(code)):
        depth += {'(': 1, ')': -1}.get(code[i], 0)
        if depth == 0:
            return i + 1
    raise ValueError('a parenthesis stays open')


def begins_statement(code, at):
    return re.search(r'([;{}):]|\belse|\bdo)\s*$', code[max(at - 2000, 0):at]) is not None


def is_whole_call(code, at):
    return code[behind_parentheses(code, at)] == ';'


def insertions(code, start, end):
    """(offset, what, insertion) in one function. `@` stands for the number of the switch. A negation has no text, because it needs two insertions."""
    for match in re.compile(r'\bif (?=\()').finditer(code, start, end):
        if not code[behind_parentheses(code, match.end()):].lstrip().startswith(';'):  # it guards a spared statement
            yield match.end(), 'the condition is negated', None
    for match in CALL.finditer(code, start, end):
        at = match.end() - len(match[0].lstrip())
        if not IDLE_CALL.fullmatch(match[1]) and begins_statement(code, at) and is_whole_call(code, match.start(1)):
            yield at, 'the call is dropped', 'if (MUTANT(@)) {} else '
    for match in CALL_FOR_STATUS.finditer(code, start, end):
        if is_whole_call(code, match.end()):
            yield match.end(), 'the call is dropped, and succeeds', 'MUTANT(@) ? 0 : '
    for match in COMPARISON.finditer(code, start, end):
        what = f'{match[0]} becomes {MOVED[match[0]]}'
        if match[0] in ('<', '>='):
            yield match.end(), what, ' MUTANT(@) +'
        else:
            yield match.start(), what, '+ MUTANT(@) '


def mutations_of(path, text):
    code, seen = blanked(COMMENTS_AND_STRINGS, text, ' '), collections.Counter()
    lines = text.split('\n')
    for body in BODY.finditer(code):
        name = re.search(r'(\w+)\(', body[1].split('__attribute__')[-1])
        if not name or re.search('_assert|_describe|_text$', name[1]):
            continue
        code = code[:body.end(1)] + blanked(SPARED, code[body.end(1):body.end()], ';') + code[body.end():]
        for at, what, insertion in insertions(code, body.end(1), body.end()):
            number = text.count('\n', 0, at) + 1
            line = lines[number - 1].strip()
            seen[key := (path, name[1], line, what)] += 1
            yield Mutation(hashlib.sha256(repr((key, seen[key])).encode()).hexdigest()[:8], path, number, line, what, at, insertion)


def switched(text, numbered):
    """The source with each of these (number, mutation) behind its switch. The lines keep their numbers."""
    code, edits = blanked(COMMENTS_AND_STRINGS, text, ' '), []
    for number, mutation in numbered:
        if mutation.insertion is None:
            edits += [(mutation.at, f'(MUTANT({number}) != !!'), (behind_parentheses(code, mutation.at), ')')]
        else:
            edits.append((mutation.at, mutation.insertion.replace('@', str(number))))
    for at, insertion in sorted(edits, reverse=True):
        text = text[:at] + insertion + text[at:]
    return f'#include "tests/mutants/switch.h"\n#line 1\n{text}'
