#!/bin/sh
# embed.sh PROJECT_URL DOCDIR FILE...: prints a C file with the bytes of the files, so that the
# program needs no file beside it, and with the places of the guide.
set -eu
echo '#include "services/web/replies.h"'
echo "const char web_guide_url[] = \"${1:+${1%/}/guide/health.html}\";"
echo "const char web_guide_path[] = \"$2/docs/guide/health.md\";"
shift 2
list= number=0
for file; do
    number=$((number + 1))
    echo "static const unsigned char file_$number[] = {"
    od -An -v -tu1 "$file" | sed 's/[0-9][0-9]*/&,/g'
    echo '};'
    list="$list{\"${file##*/}\", file_$number, sizeof file_$number}, "
done
echo "const struct web_file web_files[] = {$list{NULL, NULL, 0}};"
