#!/bin/bash
# The data directories of each release (tests/golden/releases) open with all that they store: outdated ones after
# `cairn upgrade finish`, before which they do not change. In tests/golden, *-killed was killed under load (killed.sh), and *-raised-by-*
# are old clusters in which later releases have only finished their upgrades, so that they mix the rows of several levels.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0083-old-directories
. "$lib/archives.sh"
is_since() { printf '%s\n' "$1" "${release%%-*}" | sort -CV; } # RELEASE: the archive has what that one has brought

expect_migration() {
    for node in m1 m2 m3; do metadata_in "$D/$node/data" > "$work/$node"; done
    check "$release: the metaservers name the command" eval '! as_then dev up --dir "$D" 2> "$work/said" && grep "run: cairn upgrade finish" "$work/said"'
    check "$release: and change nothing" eval 'metadata_in "$D/m2/data" | diff "$work/m2" -'
    check "$release: one command migrates it" migrate
    for node in m1 m2 m3; do
        check "$release: $node keeps its old files" eval 'metadata_in "$D/$node/data/before-migration.1" | diff "$work/$node" -'
    done
    check "$release: the first choice of a base has served" eval '! grep "warn *meta.migrate" "$D"/m?/log'
}
is_read_without() { # SERVER
    "$cairn" dev kill "$1" && drop_pages "$M/cold" && python3 "$lib/tree.py" "$M/cold" | cmp - "$work/cold" &&
        as_then dev start "$1" && wait_for 60 is_healthy
}
is_healthy() { all_copies && [ "$(status_value cold.spare_disks)" = 1 ]; }
expect_classes_and_parts() {
    check "$release: its class of disks is kept" eval '"$cairn" storage get "$M/fast/new" | grep "2 on ssd"'
    check "$release: so are its cold rules" eval 'grep "packed. --cold 2+1 .*--compress" "$work/settings" && grep "exempt. --cold none" "$work/settings"'
    python3 "$lib/tree.py" "$M/cold" > "$work/cold"
    server=c$((1 + RANDOM % 3))
    check "$release: its parts are decoded without $server" is_read_without $server
}
expect_users_and_audit() {
    check "$release: its limits for users are kept" grep -e "--user 1501 .*ann@example.org" "$work/settings"
    check "$release: so is its audit log" eval '"$cairn" audit "$M/three" | grep renamed'
    check "$release: and its keys for volumes and a standby" eval '"$cairn" client ls | grep "k8s.*volumes" && "$cairn" client ls | grep site-b'
    check "$release: its small files are packed" eval '"$cairn" file locate "$M/bundled/7" -o json | grep -E "\"bundle_offset\": ?[0-9]"'
}
expect_quotas_and_trash() {
    refuse "$release: its quota holds" 1 'quota exceeded' dd if=/dev/zero of="$M/limited/large" bs=1M count=2
    check "$release: its trash has a tree with a quota" sh -c "'$cairn' trash restore '$M/removed' && '$cairn' quota ls | grep /removed"
    check "$release: and its contents" grep restorable "$M/removed/file"
}
expect_new_work() {
    check "$release: a copy works" sh -c "'$cairn' cp -r '$lib' cairn:/lib && diff -r '$lib' '$M/lib' && rm -r '$M/lib'"
    python3 "$lib/tree.py" "$M/three" > "$work/three"
    check "$release: old files are removed and restored" eval 'rm -r "$M/three" && "$cairn" trash restore "$M/three" && shows three "$work/three"'
    check "$release: files can be changed" sh -c "echo more >> '$M/later' && sync '$M/later' && rm -r '$M/tree/holes'"
    check "$release: its sums are right" wait_for 30 python3 "$lib/quota.py" sums "$cairn" "$M" "$M"
    check "$release: a snapshot of old files" wait_for 30 "$cairn" snapshot create "$M/three" new
    check "$release: keeps them" eval 'echo other 1<> "$M/three/renamed" && sync "$M/three/renamed" && shows three/.snap/new "$work/three"'
    check "$release: and a quota" "$cairn" quota set "$M/tree" --files 1 --yes
    refuse "$release: which holds" 1 'quota exceeded' touch "$M/tree/one-more"
}

RANDOM=${SEED:=$RANDOM}
echo "# SEED=$SEED"
for archive in "$top"/tests/golden/{releases/,}${ARCHIVES:-*}.tar.xz; do
    [ -e "$archive" ] || continue
    unpack "$archive"
    if is_since 0.9.0; then
        rm -r "$D"/m3/data/database* # it replays its log; the members compare their hashes
        check "$release: it starts" as_then dev up --dir "$D" --mount "$M"
        check "$release: a journal was replayed" grep journal.replayed "$D"/c?/log
    else
        expect_migration
    fi
    check "$release: all files are as they were" is_as_listed
    check "$release: all metaservers vote" has_three_voters
    check "$release: so are the clients" sh -c "'$cairn' client ls | grep 'web.*/export'"
    check "$release: and the policy" sh -c "'$cairn' config ls | grep 'scrub_every *7d'"
    check "$release: all copies get in sync" wait_for 60 all_copies
    "$cairn" config script > "$work/settings"
    ! is_since 0.3.0 || expect_quotas_and_trash
    ! is_since 0.6.0 || expect_classes_and_parts
    ! is_since 0.8.0 || expect_users_and_audit
    expect_new_work
    check "$release: no file is damaged, and the metadata is sound" is_sound
    check "$release: no disk or metaserver is taken for rolled back" eval '! "$cairn" health | grep -E "WENT_BACK|ROLLED_BACK"'
done
