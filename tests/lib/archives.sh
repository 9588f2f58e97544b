# shellcheck shell=bash disable=SC2154 # integration.sh has the variables
# The clusters of earlier releases in tests/golden. Sourced after begin.
# shellcheck source=tests/lib/wrong_clock.sh
. "$lib/wrong_clock.sh"
export CAIRN_CLUSTER=$D CAIRN_DEV=$D

# unpack ARCHIVE: into a stopped cluster with as many chunkservers. Sets $release and $chunkservers.
unpack() {
    local unpacked=$work/unpacked
    # shellcheck disable=SC2034 # for the caller
    release=$(basename "$1" .tar.xz)
    [ ! -e "$D/cluster.ini" ] || { "$cairn" umount "$M"; "$cairn" dev kill all; } > /dev/null 2>&1
    rm -rf "$D"
    [ "${last_archive:-}" = "$1" ] || { rm -rf "$unpacked" && mkdir "$unpacked" && tar -C "$unpacked" -xf "$1" && last_archive=$1; }
    mapfile -t chunkservers < <(cd "$unpacked" && printf '%s\n' c[0-9])
    if [ ! -d "$work/empty.${#chunkservers[@]}" ]; then
        cluster_up --chunk ${#chunkservers[@]} && cluster_down && rm -r "$D"/[cm][0-9]/data
        mv "$D" "$work/empty.${#chunkservers[@]}"
    fi
    cp -a "$work/empty.${#chunkservers[@]}" "$D" && cp -af --sparse=always "$unpacked/." "$D"
}
# as_then WORD...: a command of cairn, and the servers that it starts, at the archive's time. A day later its trash would expire.
as_then() { skewed $(($(stat -c %Y "$D/listing") + 60 - EPOCHSECONDS)) "$@"; }
migrate() { as_then dev start m1 m2 m3 "${chunkservers[@]}" && timeout 120 "$cairn" upgrade finish --yes && as_then dev up --dir "$D" --mount "$M"; }
# metadata_in DIRECTORY: the checksum of each file of a metaserver.
metadata_in() { (cd "$1" && find . -type f -print0 | sort -z | xargs -0 cksum); }

shows() { python3 "$lib/tree.py" "$M/$1" | grep -av "^b'./busy['/]" | diff -a "$2" -; } # DIRECTORY LISTING
has_synced_files() {
    [ ! -e "$D/synced" ] || { [ -s "$D/synced" ] && (cd "$M/busy" && xargs -a "$D/synced" cat | cmp - "$D/synced"); }
}
is_as_listed() { shows . "$D/listing" && { [ ! -e "$D/snapshot" ] || shows kept/.snap/first "$D/snapshot"; } && has_synced_files; }
is_sound() { "$cairn" damage ls && "$cairn" fsck; }
has_three_voters() {
    "$cairn" meta ls -o json | python3 -c '
import json, sys
metas = json.load(sys.stdin)["members"]
assert [m["voter"] and m.get("role") in ("leader", "follower") for m in metas] == [True] * 3, metas'
}
