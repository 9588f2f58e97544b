"""Turns the Markdown files, the manual pages and NEWS into HTML, with the anchors that a forge gives their headings."""
import glob
import html
import re
import subprocess
from pathlib import Path

from markdown_it import MarkdownIt

SOURCES = '*.md', 'NEWS', 'docs/**/*.md', 'docs/reference/man/*.[1-8]', 'packaging/**/*.md', 'tests/README.md'
# A forge reads CommonMark. The parser of MkDocs does not: it garbles nested lists, and code blocks in lists.
commonmark = MarkdownIt('commonmark').enable(['table', 'strikethrough'])


class Page:
    """source is its path in the tree, staged the name that MkDocs sees, and url its path in the site."""

    def __init__(self, source, body):
        self.source = source
        name = re.sub(r'(^|/)README$', r'\1index', source.removeprefix('docs/').removesuffix('.md')).lower()
        self.staged, self.url = f'{name}.md', f'{name}.html'
        self.headings = []
        self.html = re.sub(r'<h([1-6])>(.*?)</h\1>', self.add_heading, body, flags=re.S)
        self.title = html.unescape(self.headings[0]['name']) if self.headings else source
        self.anchors = set(re.findall(r'<\w[^>]* (?:id|name)="([^"]*)"', self.html))

    def add_heading(self, match):
        level, inner = match.groups()
        text = ' '.join(re.sub(r'<[^>]*>', '', inner).split())
        anchor = plain = re.sub(r'[^\w -]', '', html.unescape(text).lower()).replace(' ', '-')
        count = 0
        while any(heading['id'] == anchor for heading in self.headings):
            count += 1
            anchor = f'{plain}-{count}'
        self.headings.append({'level': int(level), 'id': anchor, 'name': text})
        return f'<h{level} id="{anchor}">{inner}<a class="headerlink" href="#{anchor}" title="Link to this section">¶</a></h{level}>'


def render_news(text):
    """NEWS is plain text. Only its lists mean the same in Markdown."""
    text = re.sub(r'(?m)(?!^\* )[\\`*_<\[&#~|]', r'\\\g<0>', text)
    return commonmark.render('# Release notes\n\n' + re.sub(r'(?m)^Cairn \d\S* \(.*\)$', r'## \g<0>', text))


def render_manual(source):
    path = Path(source)
    body = subprocess.run(['mandoc', '-Thtml', '-Ofragment', source], check=True, stdout=subprocess.PIPE, encoding='utf-8').stdout
    body = re.sub(r'<table class="(head|foot)">.*?</table>|</?(section|a)\b[^>]*>| (id|class)="[^"]*"', '', body, flags=re.S)
    body = re.sub(r'<(/?)h([12])>', lambda match: f'<{match[1]}h{int(match[2]) + 1}>', body)

    def link(match):
        name = f'{match[1]}.{match[2]}'
        return f'<a href="{name}">{match[0]}</a>' if path.with_name(name).exists() else match[0]
    body = re.sub(r'<b>([\w.-]+)</b>\((\d)\)', link, body)
    return f'<h1>{path.stem}({path.suffix[1:]})</h1>\n{body}'


def render(source):
    if source.endswith('.md'):
        return commonmark.render(Path(source).read_text('utf-8'))
    return render_news(Path(source).read_text('utf-8')) if source == 'NEWS' else render_manual(source)


def read_pages():
    """All pages by their source. The working directory is the top of the tree."""
    return {source: Page(source, render(source)) for pattern in SOURCES for source in sorted(glob.glob(pattern, recursive=True))}
