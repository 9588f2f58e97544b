#!/bin/bash
# cairn rm, mv and cp do what rm, mv and cp would: nothing is removed, overwritten or left out that was not meant.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0027-bulk-copy
cluster_up
export CAIRN_CLUSTER=$D
L=$work/local
mkdir "$L"
# holds TEXT PATH: a file in the cluster holds this line, and nothing else.
holds() { [ "$("$cairn" cat "$2")" = "$1" ]; }
# names PATH NAME...: a directory in the cluster has exactly these names, in the order of ls.
names() { local path=$1; shift; [ "$("$cairn" ls "$path" | tr '\n' ' ')" = "$* " ]; }
put() { mkdir -p "$(dirname "$2")" && echo "$1" > "$2"; }

# ---- rm ----
mkdir -p "$M/keep/below/deep"
echo 1 > "$M/keep/below/file"
ln -s below "$M/keep/link"
for word in cairn:. cairn:/. cairn:/keep/.. cairn:/keep/below/. cairn:/keep/../ cairn:/ cairn: "$M" "$M/keep/.." "$M/keep/below/."; do
    refuse "rm -r ${word/#"$M"/MOUNT}" 7 'refusing' "$cairn" rm -rf "$word"
done
refuse "rm -r .. in the mount" 7 'refusing' bash -c "cd '$M/keep/below' && '$cairn' rm -r .."
refuse "rm -rf .* in the mount" 7 'refusing' bash -c "cd '$M/keep/below' && '$cairn' rm -rf file . .."
refuse "rm of a file and the root" 7 'refusing' "$cairn" rm -r cairn:/keep/below/file cairn:/
refuse "rm -r LINK/ in the mount" 1 'not a directory' "$cairn" rm -r "$M/keep/link/"
refuse "rm -r cairn:/LINK/" 1 'not a directory' "$cairn" rm -r cairn:/keep/link/
refuse "rm cairn:/FILE/" 1 'not a directory' "$cairn" rm cairn:/keep/below/file/
check "nothing of it is gone" holds 1 cairn:/keep/below/file
check "nor the link" names cairn:/keep below link
check "rm -r DIRECTORY/" "$cairn" rm -r cairn:/keep/below/deep/
check "rm LINK" "$cairn" rm "$M/keep/link"
check "only they are gone" names cairn:/keep below
mkdir "$M/keep/other" && touch "$M/keep/other/other" && ln -s other "$M/keep/bare"
check "bare names in the mount" bash -c "cd '$M/keep' && '$cairn' mkdir new && '$cairn' rm -r bare new"
check "are those that were meant" names cairn:/keep below other

# ---- mv: a target that ends in "/" is a directory ----
put one "$L/one"
put two "$L/two"
put here "$L/tree/sub/file"
"$cairn" cp "$L/one" "$L/two" cairn:/ 2> /dev/null
"$cairn" cp -r "$L/tree" cairn:/tree 2> /dev/null
refuse "mv FILE cairn:/missing/" 1 'cairn mkdir' "$cairn" mv cairn:/one cairn:/done/
refuse "mv FILE MOUNT/missing/" 1 'cairn mkdir' "$cairn" mv cairn:/two "$M/done/"
check "both are where they were" names cairn:/ keep one tree two
check "mv of a directory may name it so" "$cairn" mv cairn:/tree cairn:/moved/
ln -s moved "$M/current"
check "mv to a link to a directory" "$cairn" mv cairn:/two cairn:/current
check "goes into the directory" names cairn:/moved sub two

# ---- cp: the same ----
refuse "cp FILE cairn:/missing/" 1 'cairn mkdir' "$cairn" cp "$L/one" cairn:/done/
refuse "cp FILE MOUNT/missing/" 1 'cairn mkdir' "$cairn" cp "$L/one" "$M/done/"
refuse "cp FILE cairn:/FILE/" 1 'not a directory' "$cairn" cp "$L/one" cairn:/one/
refuse "cp cairn:/FILE missing/" 1 'mkdir' "$cairn" cp cairn:/one "$L/done/"
check "nothing was made" names cairn:/ current keep moved one
check "cp -r of a directory makes it" "$cairn" cp -r "$L/tree" cairn:/made/
check "with what is in it" holds here cairn:/made/sub/file
check "cp to a link to a directory" "$cairn" cp "$L/one" cairn:/current/
check "goes into the directory" names cairn:/moved one sub two

# ---- two sources, one target ----
put a "$L/a/conf"
put b "$L/b/conf"
put c "$L/b/other"
"$cairn" mkdir cairn:/twice
refuse "cp a/conf b/conf cairn:/twice" 6 'will not overwrite just-created' "$cairn" cp "$L/a/conf" "$L/b/conf" cairn:/twice/
check "the first one counts" holds a cairn:/twice/conf
mkdir -p "$L/x/a" "$L/y/a" && put x "$L/x/a/1" && put y "$L/y/a/2"
check "directories are merged" "$cairn" cp -r "$L/x/a" "$L/y/a" cairn:/twice/
check "with all files" names cairn:/twice/a 1 2

# ---- links ----
ln -s a/conf "$L/link"
check "cp LINK cairn:/" "$cairn" cp "$L/link" cairn:/followed
check "stores what it means" holds a cairn:/followed
ln -s twice/conf "$M/relative"
ln -s "$M/twice/conf" "$M/absolute"
for name in relative absolute; do
    check "cp cairn:/LINK, $name" "$cairn" cp "cairn:/$name" "$L/$name"
    check "stores what it means" test ! -L "$L/$name" -a "$(cat "$L/$name")" = a
done
mkdir "$L/links" && ln -s one "$L/links/same" && ln -s one "$L/links/new"
check "cp -r keeps links" "$cairn" cp -r "$L/links" cairn:/links
ln -sfn two "$L/links/new"
check "once more" "$cairn" cp -r "$L/links/." cairn:/links
check "and they are the newest" bash -c "'$cairn' cp -r cairn:/links '$L/back' && '$cairn' cp -r cairn:/links/. '$L/back' && diff -r --no-dereference '$L/links' '$L/back'"

# ---- a directory that cannot be read to its end ----
traced=${ASAN_OPTIONS:+$ASAN_OPTIONS:}detect_leaks=0 # leaks cannot be looked for under strace
if [ "$(command -v strace)" ]; then
    refuse "an error in the middle of a directory" 6 'input/output error' \
        env ASAN_OPTIONS="$traced" strace -f -qq -o /dev/null -P "$L/b" -e trace=getdents64 -e inject=getdents64:error=EIO:when=1 "$cairn" cp -r "$L/b" cairn:/part
else
    ok "an error in the middle of a directory # skipped: needs strace"
fi

# ---- links in the way, and modes ----
mkdir "$L/elsewhere" "$L/trap" && ln -s "$L/elsewhere" "$L/trap/sub"
"$cairn" mkdir -p cairn:/trap/sub && "$cairn" cp "$L/one" cairn:/trap/sub/ 2> /dev/null
refuse "a link in place of a directory is not followed" 6 'not a directory' "$cairn" cp -r cairn:/trap/. "$L/trap"
check "nothing got there" test -z "$(ls "$L/elsewhere")"
ln -sfn /tmp "$M/trap/link" && mkdir "$L/trap/link"
refuse "nor into the cluster" 6 'not a directory' "$cairn" cp -r "$L/trap/link" cairn:/trap/
rm -r "$L/trap"
his=$(cluster_for 1234)
as_user() { CAIRN_CLUSTER=$his setpriv --reuid 1234 --regid 1234 --clear-groups "$@"; }
mkdir -p "$L/user/closed/deep" && echo 1 > "$L/user/closed/deep/file" && chown -R 1234 "$L/user" && chmod 555 "$L/user/closed/deep" "$L/user/closed"
"$cairn" mkdir cairn:/user && chown 1234 "$M/user" && chmod 755 "$work" "$D"
check "directories that their owner may not write to" as_user "$cairn" cp -r "$L/user/closed" cairn:/user/
check "both ways" as_user "$cairn" cp -r cairn:/user/closed "$L/user/back"
check "once more" as_user "$cairn" cp -r "$L/user/closed" cairn:/user/
check "once more, out" as_user "$cairn" cp -r cairn:/user/closed/. "$L/user/back"
check "have their mode at the end" test "$(stat -c %a "$M/user/closed" "$M/user/closed/deep" "$L/user/back" "$L/user/back/deep" | tr '\n' ' ')" = "555 555 555 555 "

# ---- a source that the cluster is mounted in ----
mkdir -p "$L/home/cairn" && echo 1 > "$L/home/file"
"$cairn" mount "$D" "$L/home/cairn" > /dev/null 2>&1
check "a mount in a source is left out, and told" bash -c "'$cairn' cp -r '$L/home' cairn:/backup 2> '$L/said' && grep -q 'home/cairn is inside a Cairn mount; skipped' '$L/said'"
check "the rest is copied" names cairn:/backup file
"$cairn" umount "$L/home/cairn"

# ---- a copy that fails leaves what was there ----
mkdir "$L/safe"
head -c 3M /dev/urandom > "$L/good"
head -c 3M /dev/urandom > "$L/new"
"$cairn" mkdir cairn:/safe
"$cairn" cp "$L/good" cairn:/safe/file 2> /dev/null
"$cairn" cp "$L/new" cairn:/new 2> /dev/null
cp "$L/good" "$L/safe/file"
refuse "out: no room" 6 'too large' bash -c "trap '' XFSZ; ulimit -f 1024; '$cairn' cp cairn:/new '$L/safe/file'"
refuse "out: no room, and nothing there yet" 6 'too large' bash -c "trap '' XFSZ; ulimit -f 1024; '$cairn' cp cairn:/new '$L/safe/other'"
check "the old file is whole" cmp "$L/good" "$L/safe/file"
check "nothing is left over" test "$(ls -A "$L/safe")" = file
if [ "$(command -v strace)" ]; then
    refuse "in: the source cannot be read" 6 'input/output error' \
        env ASAN_OPTIONS="$traced" strace -f -qq -o /dev/null -P "$L/new" -e trace=pread64 -e inject=pread64:error=EIO:when=2+ "$cairn" cp "$L/new" cairn:/safe/file
else
    skip "in: the source cannot be read" "needs strace"
fi
refuse "in: Ctrl-C" 124 'interrupted' timeout --foreground -s INT 1 "$cairn" cp --bwlimit 1M "$L/new" cairn:/safe/file
check "the old file is whole" bash -c "'$cairn' cat cairn:/safe/file | cmp - '$L/good'"
check "nothing is left over" names cairn:/safe file
"$cairn" replicas set 1 cairn:/safe > /dev/null
chown 1234:1234 "$L/new" && chmod 600 "$L/new"
check "in: over an old file" "$cairn" cp --verify "$L/new" cairn:/safe/file
check "is the new one" bash -c "'$cairn' cat cairn:/safe/file | cmp - '$L/new'"
check "with its owner, its mode and as many copies" bash -c "'$cairn' stat -o json cairn:/safe/file | tr -d ' \n' | grep -q '\"mode\":33152.*\"uid\":1234.*\"replicas\":2'"
check "out: over an old file" "$cairn" cp --verify cairn:/new "$L/safe/file"
check "is the new one" cmp "$L/new" "$L/safe/file"
check "out: through a named link" bash -c "ln -s safe/file '$L/to' && '$cairn' cp cairn:/safe/file '$L/to' && test -L '$L/to'"
check "out: to a pipe" bash -c "'$cairn' cp cairn:/new /dev/stdout | cmp - '$L/new'"
check "out: to a device" bash -c "'$cairn' cp cairn:/new /dev/null && test -c /dev/null"

# ---- whose programs ----
mkdir "$M/modes" && cp /bin/true "$M/modes/other" && cp /bin/true "$M/modes/own" && chown 1234:1234 "$M/modes/other"
chmod 4755 "$M/modes/other" "$M/modes/own" && mkdir -m 777 "$L/modes"
check "cp -r of programs that run as their owner" "$cairn" cp -r cairn:/modes/. "$L/modes/root"
check "keeps whose they are" test "$(stat -c %a:%u "$L/modes/root/other" "$L/modes/root/own" | tr '\n' ' ')" = "4755:1234 4755:0 "
check "another user copies them, too" as_user "$cairn" cp -r cairn:/modes/. "$L/modes/user"
check "and what was root's does not run as him" test "$(stat -c %a:%u "$L/modes/user/other" "$L/modes/user/own" | tr '\n' ' ')" = "4755:1234 755:1234 "
echo kept > "$L/elsewhere/target" && mkdir "$L/trap" && ln -s ../elsewhere/target "$L/trap/one"
check "cp -r over a link" "$cairn" cp -r cairn:/trap/sub/. "$L/trap"
check "does not write through it" test "$(cat "$L/elsewhere/target")$(cat "$L/trap/one")" = keptone
truncate -s 2G "$L/first" && put seen "$L/second" && put secret "$L/secret"
(sleep 0.5; ln -sfn secret "$L/second") &
"$cairn" cp -r -j 1 "$L/first" "$L/second" cairn:/trap/ 2> /dev/null
check "a listed file that becomes a link is not followed" bash -c "! '$cairn' cat cairn:/trap/second | grep secret"
check "cluster stops" cluster_down
