#!/bin/bash
# cairn cp and cairn sync keep all that a file system knows of a tree, in, out and within the cluster, and send only what differs.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0036-copy
cluster_up
export CAIRN_CLUSTER=$D
L=$work/local
mkdir "$L"
tree() { python3 "$lib/tree.py" "$1"; }
equal() { diff <(tree "$1") <(tree "$2"); }
said() { "$cairn" "$@" 2>&1; }

# ---- a tree with everything ----
make_everything() {
    mkdir -p "$1/deep/er/dir" "$1/closed" && cd "$1" || exit 2
    echo 1 > file; cp file setid; chown 12:34 setid; chmod 6755 setid; chmod 1777 deep; chmod 2750 deep/er; chown 5:6 deep/er
    ln file deep/er/hard1; ln file deep/hard2; ln -s nowhere dangling; chown -h 7:8 dangling
    mkfifo -m 620 pipe; mknod -m 600 null c 1 3; mknod disk b 8 1
    python3 -c 'import socket; socket.socket(socket.AF_UNIX).bind("sock")'
    truncate -s 3G holes; for at in 5 700 2900; do echo data | dd of=holes bs=1M seek=$at conv=notrunc status=none; done
    head -c 150M /dev/urandom > large
    setfattr -n user.note -v "$(head -c 2000 /dev/zero | tr '\0' x)" file; setfattr -n trusted.t -v 1 deep; setfattr -n user.empty setid
    cp /bin/true program; setcap cap_net_raw+ep program
    setfacl -m u:99:rw,g:98:r file; setfacl -d -m u:97:rwx deep/er; touch deep/er/inherits; setfacl -m u:1:x closed
    for n in $'new\nline' $'caf\xe9' '*' '-rf' '%s%n' "$(printf '%0255d' 0)"; do echo "$n" > "./$n"; done
    touch -d '1955-11-05 06:15:00.25' file; touch -h -d '1969-12-31 23:59:59.5' dangling
    touch -d '2040-02-03 04:05:06.7' deep/er pipe; touch -d '1902-01-01 00:00:00.123456789' null closed
    chmod 500 closed; cd /
}
make_everything "$L/all"
check "in" "$cairn" cp -r "$L/all" cairn:/
check "out" "$cairn" cp -r cairn:/all "$L/back"
check "all of it is the same" equal "$L/all" "$L/back"
check "the holes, too" test "$(du -sk "$L/back/holes" | cut -f1)" -lt 100
check "within the cluster" "$cairn" cp -r cairn:/all cairn:/all2
check "and out of there" "$cairn" sync --delete cairn:/all2 "$L/back2"
check "it is the same" equal "$L/all" "$L/back2"
for way in "$L/all cairn:/all" "cairn:/all $L/back" "cairn:/all/ cairn:/all2"; do
    # shellcheck disable=SC2086
    check "again, ${way//"$L/"/}: nothing is sent" grep -qE '^copied 0 files \(0 B\), unchanged [0-9]+, in' <(said sync --delete $way)
done

# ---- holes are compared without being read ----
poke() { printf "$3" | dd of="$1" bs=1M seek="$2" conv=notrunc status=none && touch -d 2001-01-01 "$1"; } # FILE MIB BYTES
copies() { timeout 20 "$cairn" cp "${@:2}" 2>&1 | grep "^copied $1 "; } # COUNT ARGUMENTS...
truncate -s 400G "$L/thin"; poke "$L/thin" 0 first; poke "$L/thin" 300000 far
for way in "$L/thin cairn:/thin" "cairn:/thin cairn:/thin2" "$M/thin2 $L/thin2"; do
    read -r from to <<< "$way"
    name=${way//"$work/"/} mounted=${to/#cairn:/$M}
    check "400 GiB of holes, $name: --verify" copies 1 --verify "$from" "$to"
    poke "$mounted" 100000 '\0'
    check "--checksum: zeros equal a hole" copies 0 --checksum "$from" "$to"
    poke "$mounted" 200000 x
    check "data at the target differs from a hole" copies 1 --checksum "$from" "$to"
    fallocate -p -o 300000M -l 1M "$mounted"; touch -d 2001-01-01 "$mounted"
    check "a hole at the target differs from data" copies 1 --checksum "$from" "$to"
done

# ---- what was changed at the target ----
change() {
    cd "$L/back" || exit 2
    chmod 700 setid; chown 1 pipe; setfattr -x user.note file; rm deep/hard2; cp -p file deep/hard2; echo 2 > program
    mkdir -p more/and; touch extra more/and/x; rm null; mkdir null; touch null/in closed; rmdir deep/er/dir; ln -s / deep/er/dir
    setfacl -b file; setfacl -m u:5:r large; setfacl -d -m u:5:r deep; cd /
}
change
tree "$L/back" > "$work/changed"
"$cairn" sync --delete --dry-run -v cairn:/all "$L/back" > "$work/dry" 2> /dev/null
check "a dry run names what would go" grep -q 'remove .*/back/more/and/x' "$work/dry"
check "also to make way for a directory" grep -q 'remove .*/back/deep/er/dir$' "$work/dry"
check "and changes nothing" diff "$work/changed" <(tree "$L/back")
"$cairn" cp -r cairn:/all/deep/er "$L/back/deep/new" 2> /dev/null # into a directory whose ACL is inherited
check "an inherited ACL goes" equal "$L/all/deep/er" "$L/back/deep/new"
check "sync puts it right" "$cairn" sync --delete cairn:/all "$L/back"
check "all of it" equal "$L/all" "$L/back"

# ---- what is refused, and what stays ----
mkdir "$L/empty" "$L/few" "$L/many"; touch "$L/few/new" "$L/many"/{1..9}
"$cairn" cp -r "$L/many" cairn:/many 2> /dev/null
refuse "sync of an empty directory" 7 'is empty' "$cairn" sync --delete "$L/empty" cairn:/many
check "is harmless without --delete" "$cairn" sync "$L/empty" cairn:/many
mkdir "$L/empty/lost+found"
refuse "a new file system is empty" 7 'is empty' "$cairn" sync --delete --max-delete 99 "$L/empty" cairn:/many
refuse "sync that removes most" 7 'refusing to remove 9' "$cairn" sync --delete "$L/few" cairn:/many
refuse "also the second time" 7 'refusing to remove 9' "$cairn" sync --delete "$L/few" cairn:/many
mkdir -p "$M"/homes/{ann,bob} "$M/drop" && touch "$M/drop/other"
refuse "sync into an unrelated directory" 7 'cairn:/homes/few$' "$cairn" sync "$L/few" cairn:/homes
chmod +t "$M/drop"
refuse "sync that takes the sticky bit away" 7 'permissions would change' "$cairn" sync "$L/few" cairn:/drop
chmod -t "$M/drop" && setfacl -m g:1600:rx "$M/drop"
refuse "or an ACL" 7 'permissions would change' "$cairn" sync "$L/few" cairn:/drop
chmod 700 "$L/few"
check "no advice locks users out" eval 'said sync "$L/few" cairn:/homes > "$work/advice"; grep "not look like" "$work/advice" && ! grep "cairn cp" "$work/advice"'
chmod 755 "$L/few"
refuse "a limit without --delete" 2 'requires --delete' "$cairn" sync --max-delete 9 "$L/few" cairn:/many
check "nothing went, and nothing came" test "$("$cairn" ls cairn:/many | tr -d '\n')" = 123456789
check "without --delete, what the source lacks stays" eval 'rm "$L/many/9" && said sync "$L/many" cairn:/many | grep "^kept 1 name.*--dry-run" && touch "$L/many/9" && test -e "$M/many/9"'
check "when it is meant" "$cairn" sync --delete --max-delete 9 "$L/few" cairn:/many
check "it does" test "$("$cairn" ls cairn:/many)" = new
refuse "a directory into itself" 7 'are nested' "$cairn" cp -r cairn:/all cairn:/all/deep/
refuse "sync to what is above" 7 'are nested' "$cairn" sync --delete cairn:/all/deep cairn:/all
refuse "sync from nowhere" 3 'no such file' "$cairn" sync --delete "$L/nowhere" cairn:/many
if [ "$(command -v strace)" ]; then
    mkdir "$L/few/part" && "$cairn" cp "$L/few/new" cairn:/many/old 2> /dev/null
    refuse "sync of what cannot be read" 6 'nothing was removed' env ASAN_OPTIONS="${ASAN_OPTIONS:+$ASAN_OPTIONS:}detect_leaks=0" \
        strace -f -qq -o /dev/null -P "$L/few/part" -e trace=getdents64 -e inject=getdents64:error=EIO "$cairn" sync --delete "$L/few" cairn:/many
    check "nothing went" test "$("$cairn" ls cairn:/many | tr '\n' ' ')" = "new old part "
    mkdir "$L/odd" && touch "$L/odd"/{1..9} "$L/odd/unread"
    unread=(env ASAN_OPTIONS="${ASAN_OPTIONS:+$ASAN_OPTIONS:}detect_leaks=0" strace -f -qq -o /dev/null -P unread -e trace=%%stat -e inject=%%stat:error=EACCES)
    refuse "a name that cannot be examined turns no safeguard off" 7 'not look like a copy' "${unread[@]}" "$cairn" sync "$L/odd" cairn:/homes
    refuse "it is named" 6 'odd/unread: permission denied' "${unread[@]}" "$cairn" sync "$L/odd" cairn:/odd
    check "and the others are copied" test "$("$cairn" ls cairn:/odd | tr -d '\n')" = 123456789
else
    skip "sync of what cannot be read" "needs strace"
fi

# ---- patterns and lists ----
mkdir -p "$L/site/img" "$L/site/tmp"; touch "$L/site"/{a.html,a.log,keep.log} "$L/site/img"/{x.png,x.log} "$L/site/tmp/t"
check "patterns" "$cairn" sync --delete --include keep.log --exclude '*.log' --exclude=/tmp/ "$L/site" cairn:/site
check "leave out what they should" test "$("$cairn" ls -R cairn:/site | tr '\n' ' ')" = "a.html img keep.log  /site/img: x.png "
printf 'img/x.log\ntmp\n' > "$L/list"
check "a list of names" "$cairn" cp -r --files-from "$L/list" "$L/site" cairn:/listed
check "an empty line names nothing" sh -c "echo | '$cairn' cp -r --files-from - '$L/site' cairn:/blank && [ ! -e '$M/blank/a.html' ]"
check "copies those" test "$("$cairn" ls -R cairn:/listed | tr '\n' ' ')" = "img tmp  /listed/img: x.log  /listed/tmp: t "

refuse "names that are not there are told" 6 'site/../all/file: no such' "$cairn" cp -r --files-from <(printf 'a.html\n../all/file\n') "$L/site" cairn:/listed
"$cairn" cp -r "$L/site" cairn:/gone 2> /dev/null
rm -r "$L/site/img"
check "a directory that is gone" "$cairn" sync --delete --exclude '*.log' "$L/site" cairn:/gone
check "stays with what patterns leave out" test "$("$cairn" ls cairn:/gone/img)" = x.log
"$cairn" cp -r "$L/many" cairn:/gone/ 2> /dev/null
check "of a list, names that are gone" "$cairn" sync --delete --files-from <(echo many/3) "$L/site" cairn:/gone
check "go alone" test "$("$cairn" ls cairn:/gone/many | tr -d '\n')" = 12456789

# ---- several sources that become one directory ----
mkdir -p "$L"/{one,two}/x/deep; for n in one two; do echo $n > "$L/$n/x/deep/file"; touch "$L/$n/x/$n"; done
for what in x .; do
    refuse "two files for one name, further down ($what)" 6 'two/.*x/deep/file: will not overwrite' "$cairn" cp -r "$L/one/$what" "$L/two/$what" cairn:/listed
    check "the first one counts" test "$("$cairn" cat cairn:/listed/x/deep/file)" = one
    check "the rest is merged" test "$("$cairn" ls cairn:/listed/x | tr '\n' ' ')" = "deep one two "
    "$cairn" rm -r cairn:/listed/x
done

# ---- what was moved to where it cannot be read ----
mkdir "$L/user" && chown 1234 "$L/user" && "$cairn" mkdir cairn:/user && chown 1234 "$M/user" && chmod 755 "$work"
as_user=(env CAIRN_CLUSTER="$(cluster_for 1234)" setpriv --reuid=1234 --regid=1234 --clear-groups)
"${as_user[@]}" mkdir "$L/user/from" "$L/user/from/closed"; "${as_user[@]}" touch "$L/user/from"/{1..9}
"${as_user[@]}" "$cairn" sync --delete "$L/user/from" cairn:/user/to 2> /dev/null
"${as_user[@]}" bash -c "cd '$L/user/from' && mv 1 moved && chmod 0 moved && rm 2 && mkdir -m 0 2"
refuse "a file that cannot be read" 6 'nothing was removed' "${as_user[@]}" "$cairn" sync --delete "$L/user/from" cairn:/user/to
check "leaves its old copy, and the one where a directory is now" test "$("$cairn" ls cairn:/user/to | tr -d '\n')" = 123456789closed
"${as_user[@]}" bash -c "cd '$L/user/from' && chmod 700 2 && chmod 600 moved && mv moved closed && chmod 0 closed"
refuse "a directory that cannot be read" 6 'nothing was removed' "${as_user[@]}" "$cairn" sync --delete "$L/user/from" cairn:/user/to
check "leaves it, too" "$cairn" stat cairn:/user/to/1
"${as_user[@]}" chmod 700 "$L/user/from/closed"
check "when all can be read" "${as_user[@]}" "$cairn" sync --delete "$L/user/from" cairn:/user/to
check "it is the same" diff -r "$L/user/from" "$M/user/to"
ln -s "$M/user" "$L/link"
refuse "a link to the mount is what it means" 7 'are nested' "$cairn" sync --delete "$L/link" cairn:/user/to

# ---- pipes, json, a limit ----
check "from a pipe to a pipe" bash -c "seq 100000 | '$cairn' cp - cairn:/numbers && '$cairn' cp cairn:/numbers - | cmp - <(seq 100000)"
refuse "until the reader has enough" 141 '^1$' bash -c "'$cairn' cp cairn:/numbers - | head -1; exit \${PIPESTATUS[0]}"
mkdir "$L/long" && touch "$L/long/$(printf '%0200d' 0)"{1..500} && mkfifo "$work/pipe"
check "a list whose reader has enough" bash -c "set -o pipefail; '$cairn' sync -v '$L/long' cairn:/long 2>&1 | head -1"
check "does not end the copy" diff -r "$L/long" "$M/long"
check "a slow reader gets all lines" test "$("$cairn" sync -nv "$L/long" cairn:/none | (sleep 1; grep -c '^copy /.*[0-9]$'))" = 500
refuse "one that reads nothing does not block the loop" 124 interrupted bash -c "timeout -k 10 2 '$cairn' sync -nv '$L/long' cairn:/none 1<> '$work/pipe'"
refuse "a list that cannot be written" 1 'list is incomplete' bash -c "'$cairn' sync -nv '$L/long' cairn:/none >&-"
check "from a named one" bash -c "seq 10 | '$cairn' cp /dev/stdin cairn:/ten && '$cairn' cat cairn:/ten | cmp - <(seq 10)"
rights() { getfacl -cnp "$1" && getfattr -d -m '^(user|security)\.[^c]' --absolute-names "$1" | tail -n +2; }
mkdir "$M/acl" && setfacl -d -m u:1002:rw,g::-,o::- "$M/acl" && touch "$M/acl"/{shell,own,none}
setfacl -m u:1003:r "$M/acl/own" && setfattr -n user.note -v 1 "$M/acl/own" && setfacl -b "$M/acl/none" && chmod 640 "$M/acl/none"
for name in own none new; do
    before=$(rights "$M/acl/${name/new/shell}")
    echo secret | "$cairn" cp -q - "cairn:/acl/$name"
    check "a pipe gives the rights that > would: $name" diff -B <(rights "$M/acl/$name") - <<< "$before"
done
setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 "$M/acl/own"
check "but keeps no capability" eval '"$cairn" cp - cairn:/acl/own < /dev/null && ! getfattr -n security.capability "$M/acl/own"'
check "json" bash -c "'$cairn' cp -o json -q '$L/large' '$L/list' cairn:/site | python3 -c 'import json, sys; v = json.load(sys.stdin); assert v[\"copied\"] == 1 and v[\"complete\"]'"
refuse "json behind a file" 2 'omit -o json' "$cairn" cp -o json cairn:/ten -
refuse "a pipe over a file that shall stay" 2 'so --verify' "$cairn" cp --ignore-existing - cairn:/ten
check "one file is singular" grep -q '^copied 1 file (' <(said cp "$L/list" cairn:/single)
head -c 4M /dev/urandom > "$L/4M"
begun=$(date +%s%N)
"$cairn" cp --bwlimit 2M "$L/4M" cairn:/ 2> /dev/null
check "a limit is kept" test $((($(date +%s%N) - begun) / 1000000)) -gt 1500

# ---- directories that no path reaches ----
python3 - "$L/levels" <<'PY'
import os, sys
os.mkdir(sys.argv[1]); os.chdir(sys.argv[1])
for _ in range(60):
    os.mkdir("level" + "x" * 90); os.chdir("level" + "x" * 90)
open("bottom", "w").write("text")
PY
check "a path of 5,700 bytes, in" "$cairn" cp -r "$L/levels" cairn:/levels
check "out" "$cairn" cp -r cairn:/levels "$L/levels2"
check "with what is there" test "$(cd "$L/levels2" && find . -name bottom -execdir cat '{}' \;)" = text
check "ls -R names it" bash -c "'$cairn' ls -R cairn:/levels | grep -q bottom"
check "rm -r removes it" "$cairn" rm -r cairn:/levels
refuse "all of it" 3 'no such' "$cairn" ls cairn:/levels

# ---- few descriptors ----
limited=(bash -c 'ulimit -n "$0" && exec "$@"') # LIMIT COMMAND...
mkdir -p "$L/wide"/{1..40} && for n in {1..40}; do for name in a b c; do echo "$n" > "$L/wide/$n/$name$n"; done; done
deep=$(printf 'd/%.0s' {1..40})
mkdir -p "$L/wide"/{1,2}/"$deep" && echo 1 > "$L/wide/1/$deep/file" && ln "$L/wide"/{1,2}/"$deep/file"
check "32 descriptors: in" "${limited[@]}" 32 "$cairn" cp -r --verify "$L/wide" cairn:/wide
check "out" "${limited[@]}" 32 "$cairn" cp -r --verify cairn:/wide "$L/wide2"
check "it is the same" equal "$L/wide" "$L/wide2"
check "rm -r" "${limited[@]}" 32 "$cairn" rm -r cairn:/wide/{1..30}
check "sync removes" "${limited[@]}" 32 "$cairn" sync --delete --checksum --max-delete 999 cairn:/wide "$L/wide2"
check "what is gone" diff -r "$M/wide" "$L/wide2"
check "more sources than descriptors" "${limited[@]}" 32 "$cairn" cp "$L/wide"/*/[abc]* cairn:/wide
check "and out" "${limited[@]}" 32 "$cairn" cp "$M/wide"/[abc]* "$L/wide2"
check "all arrive" diff -r "$M/wide" "$L/wide2"
"$cairn" rm -r cairn:/wide
for limit in 5 24; do
    refuse "$limit descriptors are too few" 1 "limit of $limit open files is too low" "${limited[@]}" $limit "$cairn" cp -r "$L/wide" cairn:/wide
done
check "and nothing was made" test ! -e "$M/wide"

# ---- several runs at once, and one that another finishes ----
"$cairn" mkdir cairn:/race
for i in {1..8}; do "$cairn" cp -r "$L/two" "cairn:/race/$i" & "$cairn" cp -r "$L/two" "cairn:/race/$i" & done 2> "$work/said"; wait
check "copies to one new directory do not fail" bash -c "! grep failed '$work/said'"
check "and leave nothing over" test -z "$(find "$M/race" -name '.cairn-cp-*')"
mkdir "$L/1000" && (cd "$L/1000" && seq 1000 | split -l 1 -a 3 -)
"$cairn" cp -r --bwlimit 1K "$L/1000" cairn:/broken 2> /dev/null & killed=$!
wait_for 20 "$cairn" stat cairn:/broken
check "a copy under way is passed over by ls" test -z "$("$cairn" ls cairn:/broken | grep '^[.]')"
kill -9 $killed; wait $killed 2> /dev/null
check "sync finishes a killed copy" "$cairn" sync --delete "$L/1000" cairn:/broken
check "with nothing left over" diff -r "$L/1000" "$M/broken"

# D9: the killed run has written a chunk that it never committed.
mkdir "$L/image" && head -c 2M /dev/urandom > "$L/image/disk" && truncate -s 64M "$L/image/disk"
chunk_files() { find "$D"/c?/data/[0-9]*-* -type f -newer "$L/image/disk" -size +200k | grep -q .; }
"$cairn" sync --bwlimit 500K "$L/image" cairn:/image 2> /dev/null & killed=$!
check "a large file is under way" wait_for 30 chunk_files
kill -9 $killed; wait $killed 2> /dev/null
dd if=/dev/zero of="$L/image/disk" bs=16K count=1 conv=notrunc status=none
check "sync resumes it" "$cairn" sync "$L/image" cairn:/image
check "and keeps no bytes where the source has got zeros" cmp "$L/image/disk" "$M/image/disk"
check "cluster stops" cluster_down

check "daemons with 64 descriptors" "${limited[@]}" 64 timeout 60 "$cairn" dev up --dir "$D" --mount "$M"
check "take many files" timeout 120 "$cairn" cp -r "$L/1000" cairn:/few
check "cluster stops again" cluster_down
