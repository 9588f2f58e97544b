#!/bin/bash
# The backup of each release (tests/golden/releases) is restored over its disks, and shows all files.
# shellcheck disable=SC2016 # eval expands them
# shellcheck source=tests/lib/integration.sh
. "$(dirname "$0")/../../lib/integration.sh"
begin t0261-old-backups
# shellcheck source=tests/lib/archives.sh
. "$lib/archives.sh"

restore() {
    rm -r "$D"/m?/data && as_then dev start "${chunkservers[@]}" && wait_for 30 as_then meta restore "$D"/backup/*.backup &&
        as_then dev up --dir "$D" --mount "$M"
}
has_settings() {
    "$cairn" config script > "$work/settings" && grep 'scrub_every.*7d' "$work/settings" && "$cairn" client ls | grep 'web.*/export' &&
        { [ "$release" = 0.2.0 ] || { "$cairn" quota ls | grep /limited && "$cairn" trash ls "$M/removed" | grep "$M/removed/"; }; }
}
cool_old_files() {
    "$cairn" meta restore --finish && timeout 60 "$cairn" storage set "$M/kept" --cold 2+1 --after 0 --force --wait
}
is_cold() { "$cairn" storage get "$M/kept/clone" | grep "1 of 1 chunks are cold"; }

for archive in "$top"/tests/golden/releases/${ARCHIVES:-*}.tar.xz; do
    unpack "$archive"
    check "$release: its backup is restored" restore
    check "$release: with all files" is_as_listed
    check "$release: with its keys, settings, quotas and trash" has_settings
    check "$release: no file is damaged, and the metadata is sound" is_sound
    [[ $release = 0.[48].0 ]] || continue
    check "$release: its files cool" cool_old_files
    cluster_down
    check "$release: E11: the backup is restored again" restore
    check "$release: with all files, from their parts" eval 'is_as_listed && is_cold'
done
