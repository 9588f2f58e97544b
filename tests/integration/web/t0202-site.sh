#!/bin/bash
# The documentation site builds without ./configure, and takes its addresses from packaging/project.conf. In a real browser it loads
# nothing from elsewhere, and its search works with and without a web server. Each kind of broken link fails the build.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0202-site
copy=$work/copy site=$work/site
mkdir "$copy" && (cd "$top" && if [ -e .git ]; then git ls-files --cached --others --exclude-standard; else cat MANIFEST; fi |
    tar --ignore-failed-read -T - -cf -) | tar -C "$copy" -xf - || exit
build_site=$copy/docs/site/build.py page=$copy/docs/guide/planted.md

printf '%s\n' "PROJECT_URL='https://cairn.example/'" "SECURITY_CONTACT='security@cairn.example'" >> "$copy/packaging/project.conf"
cat > "$page" << 'PAGE'
# A planted page

[A script](../../check.sh), [a directory](../../m4), [a manual](../reference/man/cairn.1#name), [the news](../../NEWS), `[code](none.md)`

## Zebras & `quaggas`

- [outer](#zebras--quaggas)
  - inner
PAGE
check "the site builds" "$build_site" "$site"
check "a new page is in the menu" grep -q 'href="planted.html"' "$site/guide/index.html"
check "a linked source file is in the site" cmp "$copy/check.sh" "$site/source/check.sh.txt"
check "the pages have the addresses" grep -q 'https://cairn.example/.*security@cairn.example' "$site/security.html"
check "the browser" /usr/bin/python3 "$here/doc_site.py" "$site"

cat >> "$page" << 'PAGE'

[1](none.md) [2](README.md#none) [3](#none) [4](../../none.sh) <img src="none.png"> ![6](https://cairn.example/none.png)
PAGE
refuse "broken links fail the build" 1 'planted.md: the link none.md is broken' "$build_site" "$site"
cp "$work/step.out" "$work/problems"
for link in README.md#none '#none' ../../none.sh none.png https://cairn.example/none.png; do
    check "it names $link" grep -qF "the link $link is broken" "$work/problems"
done
refuse "it does not empty a directory of other files" 1 'name another directory' "$build_site" "$copy/m4"
