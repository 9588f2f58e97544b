#!/bin/bash
# The data directories and the backup of each release (tests/golden/releases) start and read right.
# Those below level 7 are refused with advice, and stay as they are. Rows of older levels are still read: the archives
# tests/golden/*-raised-by-* are of old clusters in which the named release has only run `cairn upgrade finish`.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0083-old-directories
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
shows() { python3 "$lib/tree.py" "$M/$1" | diff -a "$2" -; } # DIRECTORY LISTING
is_as_listed() { shows . "$D/listing" && shows kept/.snap/first "$D/snapshot"; }
unpack() { cluster_down; rm -rf "$D"/[cm][0-9]/data "$D/backup"; tar -C "$D" -xf "$1"; }
make_cluster_for() { # ARCHIVE: with its chunkservers, whose names are then in $chunkservers
    mapfile -t chunkservers < <(tar -tf "$1" | grep -oP '^c[0-9](?=/data/label)')
    [ ! -e "$D/cluster.ini" ] || cluster_down
    rm -rf "$D"
    cluster_up --chunk ${#chunkservers[@]}
}
. "$lib/wrong_clock.sh"
# The servers start at the archive's time. A day later its trash would expire.
up_as_then() { skewed $(($(stat -c %Y "$D/listing") + 60 - EPOCHSECONDS)) dev up --dir "$D" --mount "$M"; }
advice='too new for level 6; use Cairn 0.8.1 until .cairn upgrade finish'
is_refused() { : > "$D/$1/log"; ! "$cairn" dev start "$1" && grep "$advice" "$D/$1/log"; }
# A metaserver's database is derived, and each release rebuilds it.
contents() { find "$D"/[cm][0-9]/data -name 'database*' -prune -o -type f -print0 | sort -z | xargs -0 cksum; }
cool_old_files() {
    "$cairn" damage ls && "$cairn" meta restore --finish && wait_for 30 "$cairn" upgrade finish --yes &&
        timeout 60 "$cairn" storage set "$M/kept" --cold 2+1 --after 0 --force --wait && sleep 2 &&
        "$cairn" config set pack_after 1s && wait_for 30 eval '"$cairn" status | grep ^packed'
}
is_upgraded() { "$cairn" upgrade -o json | tee /dev/stderr | python3 -c 'import json, sys; u = json.load(sys.stdin); assert (u["level"], u["client_level"]) == (8, 8)'; }
expect_refusals() {
    contents > "$work/before"
    for server in m1 c1; do check "$release: $server is refused" is_refused $server; done
    check "$release: nothing has changed" diff "$work/before" <(contents)
    rm -r "$D"/m?/data
    refuse "$release: its backup is refused" 7 "$advice" "$cairn" meta restore "$D"/backup/*.backup
}

is_read_without() { # SERVER
    "$cairn" dev kill "$1" && drop_pages "$M/cold" && is_as_listed && "$cairn" dev start "$1" && wait_for 60 is_healthy
}
is_healthy() { all_copies && [ "$(status_value cold.spare_disks)" = 1 ]; }
expect_classes_and_parts() {
    "$cairn" config script > "$work/settings"
    check "$release: its class of disks is kept" eval '"$cairn" storage get "$M/fast/new" | grep "2 on ssd"'
    check "$release: so are its cold rules" eval 'grep "packed. --cold 2+1 .*--compress" "$work/settings" && grep "exempt. --cold none" "$work/settings"'
    for server in c1 c2 c3; do check "$release: its parts are decoded without $server" is_read_without $server; done
}
expect_users_and_audit() {
    "$cairn" config script > "$work/settings"
    check "$release: its limits for users are kept" grep -e "--user 1501 .*ann@example.org" "$work/settings"
    check "$release: so is its audit log" eval '"$cairn" audit "$M/three" | grep renamed'
    check "$release: and its keys for volumes and a standby" eval '"$cairn" client ls | grep "k8s.*volumes" && "$cairn" client ls | grep site-b'
}

for archive in "$top"/tests/golden/releases/*.tar.xz "$top"/tests/golden/0.[4-7].*-raised-by-*.tar.xz; do
    release=$(basename "$archive" .tar.xz)
    make_cluster_for "$archive"
    unpack "$archive"
    if [ "$release" = 0.7.0 ]; then expect_refusals; continue; fi
    rm -r "$D"/m3/data/database* # it replays its log; the members compare their hashes
    check "$release: it starts" up_as_then
    check "$release: all files are as they were" is_as_listed
    [[ $release = 0.[4-8].* ]] || check "$release: a journal was replayed" grep journal.replayed "$D"/c?/log
    check "$release: so are the clients" sh -c "'$cairn' client ls | grep 'web.*/export'"
    check "$release: and the policy" sh -c "'$cairn' config show | grep 'scrub_every *7d'"
    check "$release: all copies get in sync" wait_for 60 all_copies
    [[ $release = 0.4.* ]] || expect_classes_and_parts
    [[ $release = 0.[4-7].* ]] || expect_users_and_audit
    check "$release: a copy works" sh -c "'$cairn' cp -r '$lib' cairn:/lib && diff -r '$lib' '$M/lib' && rm -r '$M/lib'"
    check "$release: packing is turned off" "$cairn" config set pack_after forever
    check "$release: the upgrade is finished" wait_for 30 "$cairn" upgrade finish --yes
    [[ $release != 0.[5-8].* ]] || check "$release: its cold chunks are counted, and wait" wait_for 30 eval '"$cairn" status | grep "cold chunks of release 0.8 left to convert; paused"'
    check "$release: and on again" "$cairn" config set pack_after 24h
    check "$release: a tree is removed and restored" sh -c "rm -r '$M/tree' && '$cairn' trash restore '$M/tree'"
    check "$release: as it was, but for the time of the root" eval 'python3 "$lib/tree.py" "$M" | sed 1d | diff -a <(sed 1d "$D/listing") -'
    refuse "$release: its quota holds" 1 'quota exceeded' dd if=/dev/zero of="$M/limited/large" bs=1M count=2
    check "$release: its trash is listed" sh -c "'$cairn' trash ls '$M/removed' | grep ' $M/removed/$'"
    check "$release: its trash has a tree with a quota" sh -c "'$cairn' trash restore '$M/removed' && '$cairn' quota ls | grep /removed"
    check "$release: and its contents" grep restorable "$M/removed/file"
    check "$release: files can be changed" sh -c "echo more >> '$M/later' && sync '$M/later' && rm -r '$M/tree/holes'"
    check "$release: its sums are right" wait_for 30 python3 "$lib/quota.py" sums "$cairn" "$M" "$M"
    python3 "$lib/tree.py" "$M/three" > "$work/three"
    check "$release: a snapshot of old files" wait_for 30 "$cairn" snapshot create "$M/three" new
    check "$release: keeps them" eval 'echo other 1<> "$M/three/renamed" && sync "$M/three/renamed" && shows three/.snap/new "$work/three"'
    check "$release: and a quota" "$cairn" quota set "$M/tree" --files 1 --yes
    refuse "$release: which holds" 1 'quota exceeded' touch "$M/tree/one-more"
    check "$release: no file is damaged" "$cairn" damage ls
    check "$release: the metadata is sound" "$cairn" fsck

    unpack "$archive"
    rm -r "$D"/m?/data
    "$cairn" dev start "${chunkservers[@]}" > /dev/null
    check "$release: its backup is restored" wait_for 30 "$cairn" meta restore "$D"/backup/*.backup
    cluster_up
    check "$release: with all files" is_as_listed
    check "$release: they cool, and the small ones are packed" cool_old_files
    cluster_down
    rm -r "$D"/m?/data
    "$cairn" dev start "${chunkservers[@]}" > /dev/null
    check "$release: E11: the backup is restored again" wait_for 30 "$cairn" meta restore "$D"/backup/*.backup
    cluster_up
    check "$release: with all files, from their parts" eval 'is_as_listed && "$cairn" storage get "$M/kept/clone" | grep "1 of 1 chunks are cold"'
    check "$release: R29: and at the levels that the disks have reached" is_upgraded
done

# These were raised by 0.4.0, 0.6.1 and 0.8.1. That has left rows of level 1 in the database, and older checkpoints beside it.
archive=$top/tests/golden/0.2.0-raised-by-0.8.1.tar.xz
make_cluster_for "$archive"
unpack "$archive"
truncate -s 0 "$D"/m?/log
has_checkpointed() { [ "$(grep -l checkpoint.done "$D"/m?/log | wc -l)" = 3 ]; }
cluster_up
check "the oldest rows are read" shows . "$D/listing"
check "R29: it writes checkpoints of its own at once" wait_for 30 has_checkpointed
cluster_down
rm -r "$D"/m?/data/database*
cluster_up
check "so it can rebuild its databases" shows . "$D/listing"
check "the metadata is sound" "$cairn" fsck
