"""Checks the links of the pages, which are paths in the tree, and turns them into paths in the site."""
import html
import os
import re
from pathlib import Path
from urllib.parse import quote, unquote, urlsplit

IMAGES = '.png', '.svg', '.jpg'


class Links:
    def __init__(self, pages):
        self.pages = pages
        self.files = {}  # what the site needs besides its pages: the content by path
        self.problems = []

    def rewrite(self, page):
        def attribute(match):
            name, link = match[1], html.unescape(match[2])
            try:
                return f' {name}="{html.escape(self.resolve(page, link, is_embedded=name != "href"))}"'
            except LookupError as error:
                self.problems.append(f'{page.source}: the link {link} is broken: {error}')
                return match[0]
        page.html = re.sub(r'<\w[^>]*>', lambda tag: re.sub(r'\s(href|src|srcset)="([^"]*)"', attribute, tag[0]), page.html)

    def resolve(self, page, link, is_embedded):
        parts = urlsplit(link)
        if parts.scheme or parts.netloc:
            if is_embedded:
                raise LookupError('the site must work offline, so put the file into docs/images')
            return link
        target = os.path.normpath(os.path.join(os.path.dirname(page.source), unquote(parts.path))) if parts.path else page.source
        if (readme := os.path.normpath(f'{target}/README.md')) in self.pages:
            target = readme
        if target.startswith(('..', '/')) or not os.path.exists(target):
            raise LookupError(f'the tree has no {target}')
        anchor = unquote(parts.fragment)
        if target in self.pages:
            url, has_anchor = self.pages[target].url, anchor in self.pages[target].anchors
        else:
            url, has_anchor = self.add_file(Path(target)), re.fullmatch(r'L\d+(-L\d+)?', anchor)  # lines, on a forge
        if anchor and not has_anchor:
            raise LookupError(f'{target} has no heading with the anchor {anchor}')
        return quote(os.path.relpath(url, os.path.dirname(page.url) or '.')) + (f'#{parts.fragment}' if anchor else '')

    def add_file(self, path):
        """A source file becomes plain text, so that a browser shows it. A directory becomes the list of its files."""
        url = str(path).removeprefix('docs/') if path.suffix in IMAGES else re.sub(r'/\.', '/_', f'source/{path}.txt')  # MkDocs skips hidden names
        if path.is_dir():
            self.files[url] = ''.join(f'{name}\n' for name in sorted(path.rglob('*')) if name.is_file()).encode()
        else:
            self.files[url] = path.read_bytes()
        return url
