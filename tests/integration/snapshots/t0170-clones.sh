#!/bin/bash
# Copies within the cluster move no data, count for quotas, and never change each other (F2, F16).
. "$(dirname "$0")/../../lib/integration.sh"
begin t0170-clones
. "$here/snapshots.sh"
start --chunk 2
mount_at "$second"
head -c 3000000 /dev/urandom > "$work/data"
mkdir "$M"/{a,limited,single} && put "$work/data" "$M/a/file"
is_clone() { sync "$M/$1" && holds "$work/data" "$1" && equal "$(chunks)" "$before"; }
before=$(chunks)

check "the source has two chunk files" equal "$(wc -l <<< "$before")" 2
check "cp moves no data" eval 'cp "$M/a/file" "$M/by-cp" && is_clone by-cp'
check "nor of a clone, on another mount" eval 'cp "$second/by-cp" "$second/again" && is_clone again'
check "nor does cairn cp" eval '"$cairn" cp -r cairn:/a cairn:/b && is_clone b/file'
check "fsck counts the chunk once" equal "$(ask "j['shared_chunks']" fsck)" 1
check "a clone comes back from the trash" eval 'rm "$M/again" && "$cairn" trash restore "$M/again" && is_clone again'

check "a quota" "$cairn" quota set "$M/limited" --size 4M --yes
check "takes one clone" eval 'cp "$M/a/file" "$M/limited/1" && is_clone limited/1'
refuse "but not two" 1 "quota exceeded" cp "$M/a/file" "$M/limited/2"
refuse "nor from cairn cp" 6 "quota" "$cairn" cp cairn:/a/file cairn:/limited/3
check "the limit has held" test "$(cat "$M"/limited/* | wc -c)" -le $((4 << 20))

check "a directory with other replicas" "$cairn" replicas set 1 "$M/single"
check "gets a real copy" eval 'cp "$M/a/file" "$M/single/" && holds "$work/data" single/file && copies_of single/file | grep /data/1-'

step "no kind of change touches a frozen chunk or its version" clones versions_stay
step "a clone has the buffered writes of its source" clones unsynced_source
step "x to y and y to x do not wait for each other" clones crosswise
step "a database is cloned while it is open" clones open_database
nothing_is_left
