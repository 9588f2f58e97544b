#!/bin/bash
# F7: chunks that are newer than the backup have bad headers, or are missing. One bad copy of two costs nothing. A lost chunk reads as an
# error, never as an older one, and its file keeps its other chunks.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0183-restore-damage
. "$here/snapshots.sh"
far=16384 # the first block of a file's second chunk
mark_both() { mark 0 "$@" && mark $far "$@"; }
second_chunk() { copies_of "$1" | grep '\.1\.[^.]*$' | grep -vxFf "$work/kept"; }
spoil() { # FILES. The indexes go, too, so the next start reads all headers, as after a power cut.
    local file
    for file; do dd if=/dev/urandom of="$file" bs=512 count=1 conv=notrunc status=none || return; done
    rm -r "$D"/c?/data/index
}
is_lost() { refuse "$1" 1 "Input/output error" dd if="$M/$2" bs=4k skip=$far count=1 status=none; }

start --chunk 2
mkdir "$M"/{two,one}
check "a directory has one replica" "$cairn" replicas set --wait 1 "$M/one"
head -c 8K /dev/urandom > "$work/model"
for file in c{1,2}{,-{1..8}}; do put "$work/model" "$M/two/$file"; done # so many that each server is the head of one
mark_both "$M"/{moved,one/{seen,unseen}}
mapfile -t deleted < <(chunks)
check "a backup" "$cairn" meta backup "$work/backup"

check "files are copied on write" eval 'take "" s && mark 1 "$work/model" "$M"/two/* && mark_both "$M"/one/* && drop "" s'
check "one is moved" "$cairn" replicas set --wait 1 "$M/moved"
check "the old chunks are deleted" wait_for 60 are_gone "${deleted[@]}"
copies_of one/seen > "$work/kept" && copies_of one/unseen >> "$work/kept"
check "two are copied on write again, and a snapshot keeps their chunks" eval 'take one s && mark_both "$M"/one/*'
early=("$(second_chunk moved)" "$(second_chunk one/seen)")
late=("$(second_chunk one/unseen)" "$(copies_of two/c1 | grep /c1/data/)" "$(copies_of two/c2 | grep /c2/data/)")
mapfile -t missing < <(for file in c{1,2}-{1..8}; do copies_of two/$file | grep "/${file%-*}/data/"; done)

"$cairn" umount "$M" > /dev/null && "$cairn" dev kill c1 c2 > /dev/null
check "two headers go bad" spoil "${early[@]}"
cluster_up
check "all shards serve" wait_for 60 all_copies
for file in moved one/seen; do is_lost "a chunk of $file is given up" $file; done

"$cairn" umount "$M" > /dev/null && lose_metadata && "$cairn" dev kill c1 c2 > /dev/null
check "three more go bad" spoil "${late[@]}"
check "and other copies are gone" rm "${missing[@]}"
"$cairn" dev start c1 c2 > /dev/null
restore
for name in c1 c2; do check "a bad copy on $name costs nothing" holds "$work/model" two/$name; done
check "nor does a missing one" eval '! for file in c{1,2}-{1..8}; do holds "$work/model" two/$file || echo lost; done | grep lost'
for file in moved one/{seen,unseen}; do
    check "$file has its first chunk" cmp -n 4096 "$M/$file" <(printf %4096d 0)
    is_lost "$file has an error in its second" $file
    check "$file is listed" wait_for 60 eval '"$cairn" damage ls | grep "^/$file "'
done
check "the metadata is sound" "$cairn" fsck
