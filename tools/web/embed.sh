#!/bin/sh
# embed.sh FILE...: prints a C file with their bytes, so that the program needs no file beside it.
set -eu
echo '#include "tools/web/replies.h"'
list= number=0
for file; do
    number=$((number + 1))
    echo "static const unsigned char file_$number[] = {"
    od -An -v -tu1 "$file" | sed 's/[0-9][0-9]*/&,/g'
    echo '};'
    list="$list{\"${file##*/}\", file_$number, sizeof file_$number}, "
done
echo "const struct web_file web_files[] = {$list{NULL, NULL, 0}};"
