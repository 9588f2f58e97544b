#!/bin/bash
# A part of t0145, in a network of its own: the data directories that x86-64 has written for the last release are served and read
# on arm64. Then arm64 adds files in each form, and x86-64 serves and reads all.
# usage: arm64_data.sh TREE        a Debian with a static qemu, and a build for arm64 in /cairn
. "$(dirname "$0")/../../lib/integration.sh"
begin t0145-arm64
export CAIRN_CLUSTER=$D CAIRN_DEV=$D QEMU_CPU=neoverse-n1
tree=$1 native=$cairn

# Through the loader, the programs need neither a chroot nor binfmt_misc, so they can copy owners and devices.
# `cairn dev` finds no daemons beside the loader, and takes those of PATH.
mkdir "$work/arm64" && PATH=$work/arm64:$PATH
libraries=$tree/usr/lib/aarch64-linux-gnu
for program in tools/cairn metaserver/cairn-metaserver chunkserver/cairn-chunkserver; do
    printf '#!/bin/sh\nexec "%s" "%s" --library-path "%s" "%s" "$@"\n' "$tree/usr/bin/qemu-aarch64" \
        "$libraries/ld-linux-aarch64.so.1" "$libraries" "$tree/cairn/$program" | install /dev/stdin "$work/arm64/${program#*/}"
done

servers=(m{1..3} c{1..5})
emulated_count() { for server in "${servers[@]}"; do readlink "/proc/$(< "$D/$server/pid")/exe"; done | grep -c qemu-aarch64; }
starts() { truncate -s 0 "$D"/[cm][0-9]/log && "$cairn" dev start "${servers[@]}" && [ "$(emulated_count)" = "$1" ]; } # EMULATED
have_rebuilt() { [ "$(cd "$D" && grep -l database.rebuild m?/log | xargs)" = "$*" ]; }
is_healthy() { all_copies && [ "$(status_value cold.spare_disks)" = 1 ]; }
copy_out() { rm -rf "$work/copy" && timeout 300 "$cairn" cp -qr "cairn:$1" "$work/copy"; }
shows() { copy_out "$1" && python3 "$lib/tree.py" "$work/copy" | diff -a "$2" -; } # DIRECTORY LISTING
list_cold() { python3 "$lib/tree.py" "$1/cold" > "$work/cold"; }
# Only c1 to c3 have the class of the parts. So each part of 2+1 is missing once, and no other disk can get it.
is_read_without() { "$cairn" dev kill "$1" && shows "$2" "$work/cold"; } # SERVER DIRECTORY

expect_all() { # ARCHITECTURE EMULATED DIRECTORY LISTING: DIRECTORY/cold has the parts
    rm -r "$D"/m[23]/data/database* "$D"/m3/data/checkpoints/*
    check "$1 starts on the other's directories" starts "$2"
    check "$1: m1 keeps the database, m2 loads a checkpoint, m3 replays the whole log" have_rebuilt m2/log m3/log
    check "$1: all copies get in sync" wait_for 120 is_healthy
    for node in m1 m2 m3; do
        check "$1: $node leads" wait_for 60 "$cairn" meta transfer $node
        check "$1: its metadata is sound" "$cairn" fsck
    done
    check "$1: all files are as they were" shows "$3/" "$4"
    list_cold "$work/copy"
    for server in c1 c2 c3; do
        check "$1: parts are decoded without $server" is_read_without $server "$3/cold"
        check "$1: $server returns" eval '"$cairn" dev start $server && wait_for 120 is_healthy'
    done
}

cool() { timeout 120 "$cairn" storage set "cairn:/new/cold/$1" --cold 2+1 --after 0 --force --wait "${@:2}"; } # DIRECTORY OPTION...
located() { "$cairn" file locate "cairn:/new/$1" -o json | grep -E "$2"; } # FILE PATTERN
make_files() {
    mkdir -p "$work"/new/cold/{plain,compressed} && LEVELS=5 python3 "$lib/everything.py" "$work/new/tree" 30 && rm -r "$work/new/tree/holes" &&
        mkdir "$work/new/cold/small" && for n in $(seq 30); do seq $((n * 150)) > "$work/new/cold/small/$n"; done &&
        seq 300000 | tee "$work/new/replicated" > "$work/new/cold/compressed/file" && gzip < "$work/new/replicated" > "$work/new/cold/plain/file" &&
        python3 "$lib/tree.py" "$work/new" > "$work/listing"
}

archive=$(ls -v "$top"/tests/golden/releases/*.tar.xz | tail -1)
cluster_up --chunk 5
cluster_down
rm -r "$D"/[cm][0-9]/data
tar -C "$D" -xf "$archive"

cairn=$work/arm64/cairn
expect_all arm64 ${#servers[@]} "" "$D/listing"
check "arm64: so is a snapshot" shows /kept/.snap/first "$D/snapshot"

check "new files" make_files
check "arm64 writes them" timeout 300 "$cairn" cp -qr "$work/new" cairn:/new
check "arm64 encodes some" cool plain
for node in m1 m2 m3; do check "arm64 writes a checkpoint of $node" "$cairn" meta checkpoint --node $node; done
check "arm64 compresses some" cool compressed --compress
check "arm64 packs some" eval 'cool small && located cold/small/7 "\"bundle_offset\": ?[0-9]"'
check "arm64: a scrub finds no damage" timeout 300 "$cairn" scrub --wait
check "arm64 stops" cluster_down

cairn=$native
expect_all x86-64 0 /new "$work/listing"
