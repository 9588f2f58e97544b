#!/bin/bash
# F3, P1: all servers lose power at each step of a thaw, and after the fsync of a clone whose source was never synced. No synced byte
# is lost, and the file can be written again.
#   ROUNDS=10 for the long form; MOMENTS=half selects
. "$(dirname "$0")/../../lib/integration.sh"
begin t0173-thaw-power-cut
traced=1
. "$here/snapshots.sh"
command -v strace > /dev/null && own_disk || { skip "power cuts" "needs strace and loop devices"; exit 0; }
start --chunk 2
sync -f "$D"
for _ in $(seq "${ROUNDS:-1}"); do
    for moment in ${MOMENTS:-begun half copied flushed committed synced cloned}; do
        unsupervise "$M"
        step "$moment: the power is cut" thaws cut "$moment"
        cut_power 2> /dev/null
        umount -l "$M" 2> /dev/null
        cluster_up
        check "$moment: the servers are back" wait_for 60 all_copies
        step "$moment: clone and source are whole" thaws is_whole "$moment"
        [ $failed_steps -eq 0 ] || exit 1
    done
    check "no file is damaged" "$cairn" damage ls
    check "the metadata is sound" "$cairn" fsck
    rm "$M"/* && purge_trash
done
