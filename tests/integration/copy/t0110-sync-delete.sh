#!/bin/bash
# cairn sync --delete keeps old names after a failure that may hide a rename, and only then. cairn cp --ignore-existing replaces nothing.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0110-sync-delete
cluster_up --meta 1 --chunk 1
chmod 755 "$work"
from=$work/from to=$M/to
as_user=(env CAIRN_CLUSTER="$(cluster_for 1234)" setpriv --reuid=1234 --regid=1234 --clear-groups)
sync=("${as_user[@]}" "$cairn" sync --delete "$from" cairn:/to)
install -d -o 1234 "$from" "$from/shared" "$to"
touch "$from"/{1..9}
echo first > "$from/busy"; echo draft > "$from/draft"; echo old > "$from/final"
check "a sync" "${sync[@]}"

rm "$from/1"
head -c 100K /dev/zero >> "$from/busy"
while sleep 0.02; do echo more >> "$from/busy"; done & writer=$!
refuse "a file that is being written" 6 'busy: .*changed' "${sync[@]}" --bwlimit 100K
kill $writer; wait $writer
check "keeps no old name" test ! -e "$to/1"

mv "$from/draft" "$from/final"
head -c 100K /dev/zero >> "$from/final"
while sleep 0.02; do echo more >> "$from/final"; done & writer=$!
refuse "one that was renamed over another file" 6 'old files were not removed' "${sync[@]}" --bwlimit 100K
kill $writer; wait $writer
check "keeps its only copy" grep -x draft "$to/draft"

rm "$from/2"
mknod "$from/null" c 1 3
refuse "a device that only root may make" 6 'null: ' "${sync[@]}"
check "keeps none" test ! -e "$to/2"

rm "$from/3" "$from/null"
chown 0 "$to/shared" "$to/9"
chmod 700 "$to/9"
refuse "attributes that cannot be set" 6 'failed' "${sync[@]}"
check "keep none" test ! -e "$to/3"

mv "$from/4" "$from/shared"
refuse "a file that may not be made" 6 'old files were not removed' "${sync[@]}"
check "keeps its old name" test -e "$to/4"

# appears SOURCE TARGET DIRECTORY: another program makes the file in DIRECTORY while it is being copied.
appears() {
    CAIRN_CLUSTER=$D "$cairn" cp --ignore-existing --bwlimit 100K "$1" "$2" & local copier=$!
    wait_for 20 eval "ls -A '$3' | grep ."
    (set -C; echo mine > "$3/slow") || { wait $copier; return; } # too late
    wait $copier && [ "$(ls -A "$3")" = slow ] && grep -x mine "$3/slow"
}
mkdir "$M/in" "$work/out"
head -c 200K /dev/urandom | tee "$work/slow" > "$M/slow"; sync "$M/slow"
check "--ignore-existing spares a file that appears in the cluster" appears "$work/slow" cairn:/in "$M/in"
check "or on a local disk" appears cairn:/slow "$work/out" "$work/out"
refuse "a missing local directory is named" 3 "$work/no: no such" "$cairn" sync --delete "$M/in" "$work/no/in"

mkdir -p "$M/small/dir" "$work/here" && touch "$M/small"/{1..9} && cp -r "$M/small/." "$work/here"
for rule in 'mine\r' '- mine'; do
    touch "$work/here/mine"
    "$cairn" sync -q --delete --exclude-from <(printf -- "$rule\n") "$M/small" "$work/here"
    check "a file of rsync's with '$rule' protects a name" test -e "$work/here/mine"
done
check "and + includes one" eval '"$cairn" sync --delete --exclude-from <(printf "+ mine\n*ine\n") "$M/small" "$work/here" && test ! -e "$work/here/mine"'

mkdir "$M/archive" "$work/here/archive" && touch "$M/archive/only"
with_mount=(unshare -m sh -c 'mount --bind "$1/archive" "$2/$3" && "$0" sync --delete "$1/small" "$2"' "$cairn" "$M" "$work/here")
check "a Cairn mount in the destination is skipped" "${with_mount[@]}" archive
refuse "or fails, if the source has that name" 6 'dir: Cairn is mounted there' "${with_mount[@]}" dir
check "and keeps its files" test -e "$M/archive/only"

if [ "$(command -v strace)" ]; then
    traced=(env ASAN_OPTIONS="${ASAN_OPTIONS:+$ASAN_OPTIONS:}detect_leaks=0" strace -f -qq -o /dev/null)
    # A destination that ignores case has a name that it does not list.
    mv "$M/small/1" "$M/small/one" && mv "$M/small/dir" "$M/small/Dir"
    refuse "a name that exists in another spelling" 6 'one: .*another spelling' \
        "${traced[@]}" -e inject=renameat2,mkdirat:error=EEXIST "$cairn" sync --delete "$M/small" "$work/here"
    check "keeps the old names" test -e "$work/here/1" -a -e "$work/here/dir"
    # As SMB does for a name that it cannot convert.
    refuse "a name that is listed, but never found" 6 'here/9: no such' \
        "${traced[@]}" -P 9 -e inject=%%stat:error=ENOENT "$cairn" sync "$work/here" "$M/lacks"
    check "one that is missed once is copied" "${traced[@]}" -P 9 -e inject=%%stat:error=ENOENT:when=1 "$cairn" sync "$work/here" "$M/all"
    check "it is there" test -e "$M/all/9"
    refuse "a file that NFS calls stale fails alone" 6 'here/9: it was removed or replaced' \
        "${traced[@]}" -P "$work/here/9" -e inject=%%stat:error=ESTALE "$cairn" sync "$work/here" "$M/stale"
else
    skip "names that are not as listed" "needs strace"
fi

touch -d 2300-01-01 "$work/late"
check "a date that is too late does not wrap around" eval '"$cairn" cp "$work/late" "$M/late" && test "$M/late" -nt "$work/slow"'

other=$work/other && mkdir -p "$other/mnt"
trap 'code=$?; "$cairn" dev down --dir "$other" > /dev/null 2>&1; (exit $code); finish' EXIT
is_equal() { diff <(python3 "$lib/tree.py" "$M/tree") <(python3 "$lib/tree.py" "$other/mnt/tree"); }
check "a second cluster" "$cairn" dev up --dir "$other" --mount "$other/mnt" --meta 1 --chunk 1
mkdir -p "$M/tree/sub" && seq 100000 | tee "$M/tree/"{changed,removed,sub/kept} > /dev/null && ln -s sub/kept "$M/tree/link"
check "cp copies to another cluster" eval '"$cairn" cp -r "$M/tree" "$other/mnt/tree" && is_equal'
echo more >> "$M/tree/changed" && rm "$M/tree/removed"
check "so does sync" eval '"$cairn" sync --delete "$M/tree" "$other/mnt/tree" && is_equal'
refuse "a mount of one cluster does not answer for the other" 2 "names another one" "$cairn" du "$M/tree" --cluster "$other"
check "but for its own" "$cairn" du "$M/tree" --cluster "$D"
check "cluster stops" cluster_down
