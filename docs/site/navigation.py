"""The menu of the site. The sections of the guide are those of its README.md, and each page appears under its own title."""
import re
from pathlib import Path

GUIDE = 'docs/guide/README.md'


def guide_sections():
    """{heading: sources}. A page that is linked twice belongs where a list or table names the whole page, or else where it is first."""
    mentions, heading = [], None
    for line in Path(GUIDE).read_text('utf-8').splitlines():
        if line.startswith('## '):
            heading = line[3:]
        for name, anchor in re.findall(r'\]\(([\w-]+\.md)(#[^)]*)?\)', line) if heading else []:
            is_prose = not re.match(r'[-*|\s]|\d+\.', line)
            mentions.append(((bool(anchor), is_prose, len(mentions)), heading, f'docs/guide/{name}'))
    sections = {}
    for rank, heading, source in mentions:
        if rank == min(other_rank for other_rank, _, other in mentions if other == source):
            sections.setdefault(heading, []).append(source)
    return sections


def navigation(pages):
    """The nav of MkDocs. It has each page once."""
    left = dict(pages)

    def take(*sources):
        return [{pages[source].title: left.pop(source).staged} for source in sources if source in left]

    def take_below(directory):
        return take(*sorted((source for source in left if source.startswith(directory)), key=lambda source: pages[source].title.lower()))

    def section(title, entries):
        return [{title: entries}] if entries else []

    home, news = left.pop('README.md').staged, take('NEWS')
    guide = take(GUIDE)
    for heading, sources in guide_sections().items():
        guide += section(heading, take(*sources))
    guide += section('More', take_below('docs/guide/') + take_below('packaging/'))
    manuals = section('Manual pages', take_below('docs/reference/man/'))
    reference = take_below('docs/reference/') + manuals
    developers = take('ARCHITECTURE.md', 'CONTRIBUTING.md', 'tests/README.md', 'SECURITY.md')
    internals = section('Internals', take_below('docs/internals/'))
    return [{'Home': home}, {'Guide': guide}, {'Reference': reference}, *news, {'Developers': developers + take_below('') + internals}]
