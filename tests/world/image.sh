#!/bin/bash
# Makes an image (image.h) of a program's objects.
#   image.sh NAME.img "COMPILER" LIBWORLD.A [--wrap=SYMBOL...] OBJECT-OR-LIBRARY...
# Each symbol that the program needs from outside goes one of three ways:
#   libc/ has sys_SYMBOL     the program gets that
#   passes.txt names it      the program gets the real one
#   neither                  a call fails the test, so nothing reaches the real machine by mistake
set -euo pipefail
image=$1 compiler=$2 world=$3; shift 3
here=$(dirname "$0") work=$(mktemp -d "$image.XXXXXX")
trap 'rm -rf "$work"' EXIT
tool() { $compiler -print-prog-name="$1"; }

# LMDB and inih go into the image, so that they use the world's files. Other libraries stay outside.
inputs=()
for word; do
    case $word in
    -llmdb | -linih) inputs+=("$($compiler -print-file-name="lib${word#-l}.a")") ;;
    --wrap=* | [!-]*) inputs+=("$word") ;;
    esac
done
"$(tool ld)" -r --force-group-allocation -u main -o "$work/program.o" --start-group "${inputs[@]}" --end-group

# With gcov, a call of execv has the name __gcov_execv.
# objcopy gives one new name only once in a run. So open64 and __open_2 go into different lists.
"$(tool nm)" --defined-only -g "$world" | awk 'sub(/^sys_/, "", $3) { print $3 }' > "$work/replaced"
printf '#include "tests/world/image.h"\nIMAGE("%s")\n' "$(basename "$image" .img)" > "$work/head.c"
"$(tool nm)" -u "$work/program.o" | awk -v work="$work" -v passes="^($(sed '/^#/d; /^$/d' "$here/passes.txt" | tr ' ' '\n' | paste -sd '|'))\$" '
    BEGIN { while ((getline name < (work "/replaced")) > 0) replaced[name] }
    function rename(to) { print $2, to > (work "/renames." uses[to]++) }
    $2 in replaced { rename("sys_" $2); next }
    { plain = $2; sub(/^__gcov_/, "", plain); sub(/64/, "", plain); if (sub(/_(chk|2)$/, "", plain)) sub(/^__/, "", plain) }
    plain in replaced { rename("sys_" plain); next }
    $2 !~ passes && plain !~ passes { rename("lacks_" $2); print "LACKS(" $2 ")" >> (work "/head.c") }'
for list in "$work"/renames.*; do "$(tool objcopy)" --redefine-syms="$list" "$work/program.o"; done

$compiler -I"$here/../.." -c -o "$work/head.o" "$work/head.c"
"$(tool ld)" -r -T "$here/image.ld" -o "$work/image.o" "$work/program.o" "$work/head.o"
"$(tool objcopy)" --keep-global-symbol=nothing "$work/image.o" "$image"
