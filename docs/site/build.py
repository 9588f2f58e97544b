#!/usr/bin/python3
"""Builds the documentation site with MkDocs:  docs/site/build.py DIRECTORY
It needs no ./configure, only the packages of "packaging/install-packages.sh site". A broken link or anchor fails it."""
import html
import json
import os
import re
import shlex
import shutil
import sys
import tempfile
from pathlib import Path

sys.dont_write_bytecode = True
TOP = Path(__file__).resolve().parents[2]
MISSING = f'tools for the site are missing; install them: sh {TOP}/packaging/install-packages.sh site'
try:
    from markdown.extensions.toc import nest_toc_tokens
    from mkdocs.commands.build import build
    from mkdocs.config import load_config
    from mkdocs.plugins import BasePlugin
    from mkdocs.structure.toc import get_toc

    from links import Links
    from navigation import navigation
    from pages import read_pages
except ImportError as error:
    sys.exit(f'{error}: {MISSING}')

MARK = '.cairn-site'  # MkDocs empties its directory, so that must be one of ours
# The search gets only the title and text of these pages. Otherwise their many headings crowd out the other results.
FOR_DEVELOPERS = 'internals/', 'reference/protocol.html', 'reference/disk-formats.html'
GUIDE_WEIGHT = 10  # of a match in the guide, against one elsewhere


class Rendered(BasePlugin):
    """Gives MkDocs the finished HTML of each page."""

    def __init__(self, pages):
        self.pages = {page.staged: page for page in pages.values()}

    def on_page_content(self, _, page, **unused):
        ours = self.pages[page.file.src_uri]
        page.toc = get_toc(nest_toc_tokens(ours.headings))
        return ours.html


def footer(settings):
    version = re.search(r'AC_INIT\(\[cairn\], \[(.*?)\]', Path('configure.ac').read_text())[1]
    parts = [f'Cairn {version}']
    if url := html.escape(settings['PROJECT_URL']):
        parts.append(f'<a href="{url}">{url}</a>')
    if contact := html.escape(settings['SECURITY_CONTACT']):
        parts.append(f'Security contact: {contact}')
    return ' · '.join(parts)


def finish_search(site):
    """Thins out the index, prefers the guide, and writes what offline.js loads."""
    path = site / 'search/search_index.json'
    index = json.loads(path.read_text('utf-8'))
    index['docs'] = [entry for entry in index['docs'] if not (entry['location'].startswith(FOR_DEVELOPERS) and '#' in entry['location'])]
    for entry in index['docs']:
        entry['boost'] = GUIDE_WEIGHT if entry['location'].startswith('guide/') else 1
    path.write_text(json.dumps(index))
    # The theme of Debian 12 does not pass that weight to its search library, as later versions do.
    script = next(site.glob('assets/javascripts/workers/search.*.min.js'))
    worker = re.sub(r'(for\(let (\w) of \w\)this\.add)\(\2\)', r'\1(\2,{boost:\2.boost})', script.read_text('utf-8'))
    script.write_text(worker, 'utf-8')
    (site / 'search/for-files.js').write_text(f'searchWithoutServer({json.dumps(index)}, {json.dumps(worker)});\n')


def run_mkdocs(pages, files, stage, site):
    for name, content in {**files, **{page.staged: b'' for page in pages.values()}}.items():
        (stage / name).parent.mkdir(parents=True, exist_ok=True)
        (stage / name).write_bytes(content)
    settings = dict(word.split('=', 1) for word in shlex.split(Path('packaging/project.conf').read_text(), comments=True))
    config = load_config('docs/site/mkdocs.yml', docs_dir=str(stage), site_dir=str(site), nav=navigation(pages),
                         site_url=settings['PROJECT_URL'] or None, copyright=footer(settings))
    config.plugins['rendered'] = Rendered(pages)
    site.mkdir(parents=True, exist_ok=True)
    (site / MARK).touch()
    build(config)
    finish_search(site)


def main():
    if len(sys.argv) != 2 or sys.argv[1].startswith('-'):
        sys.exit(__doc__)
    site = Path(sys.argv[1]).resolve()
    if site.exists() and any(site.iterdir()) and not (site / MARK).exists():
        sys.exit(f'{site} has files that are not from an earlier site, and the build would delete them; name another directory')
    if not shutil.which('mandoc'):
        sys.exit(MISSING)
    os.chdir(TOP)
    pages = read_pages()
    links = Links(pages)
    for page in pages.values():
        links.rewrite(page)
    if links.problems:
        sys.exit('\n'.join(links.problems))
    with tempfile.TemporaryDirectory() as stage:
        run_mkdocs(pages, links.files, Path(stage), site)
    print(site / 'index.html')


main()
