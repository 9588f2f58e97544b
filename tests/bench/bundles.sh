#!/bin/bash
# The seeks of a scrub, an uncached `tar c` and a drain of small files, on the model of a hard disk: loose, as cairn cp bundles them, and packed.
#   FILES=200000 FORMS="loose put packed" CAIRN_ASAN=$PWD/build/release tests/lib/own_network.sh tests/bench/bundles.sh      (needs root)
. "$(dirname "$0")/../lib/integration.sh"
begin bundles
. "$lib/hard_disk.sh"
trap 'finish_code=$?; hard_disk_remove; (exit $finish_code); finish' EXIT
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
exec < /dev/null
files=${FILES:-200000}
must() { "$@" > "$work/step.out" 2>&1 || { cat "$work/step.out"; exit 1; }; }
chunk_files() { find "$D"/c?/data/1-* -type f | wc -l; }
is_packed() { [ "$(chunk_files)" -lt $((files / 50)) ]; }
read_all() { tar c -C "$M" tree | cat > /dev/null; }
measure() { # FORM OPERATION COMMAND...
    must c1_shuts_down && must "$cairn" dev start c1 && must wait_for 600 all_copies
    local seeks=$(hard_disk_count seeks)
    must "${@:3}"
    echo "$1 $2: $(($(hard_disk_count seeks) - seeks)) seeks"
}

for ((n = 0; n < files / 100; n++)); do
    mkdir -p "$work/tree/$n" && head -c 600000 /dev/urandom | split -b 6000 - "$work/tree/$n/"
done
for form in ${FORMS:-loose put packed}; do
    hard_disk_remove; cluster_down; rm -rf "$D"
    few_shards 64 --meta 1 --chunk 2 --replicas 1
    must hard_disk_add
    cluster_up
    must "$cairn" config set scrub_every forever
    [ "$form" = put ] || must "$cairn" config set pack_after forever
    must "$cairn" cp -qr "$work/tree" cairn:/tree
    [ "$form" != packed ] || { must "$cairn" config set pack_after 1s && must wait_for 3600 is_packed; }
    echo "$form: $(chunk_files) files on both disks"
    measure "$form" scrub "$cairn" scrub c1 --wait
    must remount
    measure "$form" "tar c" read_all
    measure "$form" drain "$cairn" server drain c1 --wait --yes
done
