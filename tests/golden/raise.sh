#!/bin/bash
# Makes OLD-raised-by-RELEASE.tar.xz for t0083, before this tree drops the level of ARCHIVE. The build must be of that release. It
# only finishes the upgrade, so the rows keep their old forms. With OLD_CHECKPOINTS=1 it writes no checkpoint and no backup.
# usage: CAIRN_BUILD=... tests/lib/own_network.sh tests/golden/raise.sh ARCHIVE
. "$(dirname "$0")/../lib/integration.sh"
begin raise
. "$lib/wrong_clock.sh"
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
name=$(basename "$1" .tar.xz)
name=${name%%-*}-raised-by-$("$cairn" --version | grep -oE '[0-9]+(\.[0-9]+){2}' | head -1)

cluster_up --chunk "$(tar -tf "$1" | grep -cP '^c[0-9]/data/label$')"
cluster_down
rm -r "$D"/[cm][0-9]/data
tar -C "$D" -xf "$1"
check "it starts at the archive's time" skewed $(($(stat -c %Y "$D/listing") + 30 - EPOCHSECONDS)) dev up --dir "$D"
check "all copies get in sync" wait_for 60 all_copies
check "the upgrade is finished" wait_for 30 "$cairn" upgrade finish --yes
sleep 3 # the chunkservers write their labels
if [ -z "${OLD_CHECKPOINTS:-}" ]; then
    for keep in 2d 1d; do # something must change in between
        "$cairn" config set trash_keep $keep > /dev/null
        for node in m1 m2 m3; do check "a checkpoint of $node" "$cairn" meta checkpoint --node $node; done
    done
    rm -r "$D/backup"
    check "a backup" "$cairn" meta backup "$D/backup"
fi
check "all stops" cluster_down
# shellcheck disable=SC2046 # several names
[ $failed_steps -eq 0 ] && tar -C "$D" -cS $(tar -tf "$1" | sed -E 's|^([cm][0-9]/data\|[^/]*).*|\1|' | sort -u) | xz -9e > "$top/tests/golden/$name.tar.xz"
