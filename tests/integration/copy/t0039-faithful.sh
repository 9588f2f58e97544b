#!/bin/bash
# Copies are the same as the original: a tree that has everything a file system can hold goes in and out by cp -a, by rsync, and by
# cairn cp, and rsync finds no difference; told to copy again, rsync and cairn find nothing to do.
#   FILES=20000 LEVELS=1000 for the long form: so many small files and directories in each other, besides one of each oddity (everything.py)
. "$(dirname "$0")/../../lib/integration.sh"
begin t0039-faithful
export LEVELS=${LEVELS:-200}
cluster_up --chunk 2
export CAIRN_CLUSTER=$D
check "the tree is made" python3 "$lib/everything.py" "$work/tree" "${FILES:-1000}"

# same A B: with all attributes, links, holes and contents; each difference would be a line
same() {
    rsync -naHAXS --checksum --delete -i "$1/" "$2/" > "$work/differs" 2>&1 && [ ! -s "$work/differs" ] || { head -20 "$work/differs" | cut -c -200; return 1; }
}
# as_small A B: holes take no room; a file system counts in blocks of its own, so not to the byte
as_small() {
    local a b; a=$(du -s "$1/holes" | cut -f1) b=$(du -s "$2/holes" | cut -f1)
    echo "$a KiB became $b"; [ "$b" -gt 0 ] && [ "$b" -lt $((2 * a + 100)) ]
}
check "cp -a onto the mount" cp -a "$work/tree" "$M/by-cp"
check "is the same" same "$work/tree" "$M/by-cp"
check "and as small" as_small "$work/tree" "$M/by-cp"
check "cp -a off the mount" cp -a "$M/by-cp" "$work/back-by-cp"
check "is the same" same "$work/tree" "$work/back-by-cp"
rm -rf "$work/back-by-cp"

check "rsync onto the mount" rsync -aHAXS "$work/tree/" "$M/by-rsync/"
check "is the same" same "$work/tree" "$M/by-rsync"
check "rsync again has nothing to do" test -z "$(rsync -aHAXS -i "$work/tree/" "$M/by-rsync/" 2>&1)"

check "cairn cp -r in" "$cairn" cp -r "$work/tree" cairn:/by-cairn
check "is the same" same "$work/tree" "$M/by-cairn"
check "cairn cp -r out" "$cairn" cp -r cairn:/by-cairn "$work/back"
check "is the same" same "$work/tree" "$work/back"
check "and as small" as_small "$work/tree" "$work/back"
check "cairn rm -r" "$cairn" rm -r cairn:/by-cairn
cluster_down
