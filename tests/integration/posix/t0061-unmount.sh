#!/bin/bash
# L29: a job copies files, unmounts and ends, and the mount is killed with it. Each way to unmount has waited for the files, or
# says that they are lost.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0061-unmount
cluster_up --meta 1 --chunk 1 --replicas 1
job=$work/job
mkdir "$job" "$work/sbin" "$work/results"
cp "$top"/fuse/{mount.cairn,umount.fuse.cairn} "$build/fuse/cairn-mount" "$work/sbin"
# On a mount, the sync of uutils does no more than this one.
ln -s /bin/true "$work/sbin/sync" && PATH=$work/sbin:$PATH
for n in 1 2 3; do head -c 50000 /dev/urandom > "$work/results/$n"; done
chunkserver=$(cut -d' ' -f1 "$D/c1/pid") metaserver=$(cut -d' ' -f1 "$D/m1/pid")
trap 'finish_code=$?; kill -CONT "$chunkserver" "$metaserver"; umount -l "$job" 2> /dev/null; (exit $finish_code); finish' EXIT

# Runs a command where the helper is installed. Then the unmount is repeated for this namespace.
packaged() {
    unshare --mount bash -c 'mount -t overlay -o "lowerdir=$0/sbin:/usr/sbin" overlay /usr/sbin && cd "$0" && "$@"' "$work" "$@" &&
        umount -l "$job"
}
# The mount answers first only when it has its inode numbers: until then a close waits for the chunkserver.
closes_early() {
    mkdir "$job/$1.$((++tries))" && kill -STOP "$chunkserver" && { timeout 1 cp "$work"/results/* "$job/$1.$tries" || ! kill -CONT "$chunkserver"; }
}
# copy NAME: the files are closed, and their data is in the mount only.
copy() {
    "$cairn" mount "$D" "$job" 2> /dev/null && mount_pid=$(pgrep -f "^cairn-mount .*$job\$") && tries=0 && wait_for 30 closes_early "$1"
}
waits_or_has_ended() { [ ! -e "/proc/$1" ] || grep -qs 'request_wait_answer\|fuse' $(pgrep -f 'unmount|umount|cairn flush' | sed 's|.*|/proc/&/wchan|') /dev/null; }
ends_with_all() {
    local name=$1; shift
    copy "$name" || return 1
    { "$@" && kill -9 "$mount_pid"; true; } &
    wait_for 20 waits_or_has_ended $!
    kill -CONT "$chunkserver"
    wait $!
    ! mountpoint -q "$job" && diff -r "$work/results" "$M/$name.$tries"
}
check "cairn umount waits" ends_with_all tool "$cairn" umount "$job"
flush_and_detach() { "$cairn" flush "$job" && "$cairn" umount --force "$job"; }
check "cairn flush waits" ends_with_all flush flush_and_detach
refuse "it names a path that is missing" 3 "cannot flush $work/none" "$cairn" flush "$work/none" "$work/results/1"
check "umount of a full path waits" ends_with_all full umount "$job"
check "umount of another path waits in the helper" ends_with_all helper packaged umount job

# The mount is silent while another one wants its directory: its session ends.
lose() {
    copy "$1" && kill -STOP "$mount_pid" && kill -CONT "$chunkserver" && ls "$M/$1.$tries" && kill -CONT "$mount_pid"
}
check "a mount loses its last changes" lose lost
says_lost() { ! packaged umount "$job" 2> "$work/said" && grep "are lost" "$work/said" && mountpoint "$job"; }
check "umount says so, and leaves it mounted" says_lost
check "the next try unmounts" "$cairn" umount "$job"

# D61: the root of this mount is an ordinary directory.
syncs_subdirectory() { # COMMAND...
    mkdir -p "$M/directory" && "$work/sbin/mount.cairn" "$D:/directory" "$job" -o timeout=1 && wait_for 30 closes_early sub || return
    ! "$@" "$job" && mountpoint "$job"
    local status=$?
    kill -CONT "$chunkserver" && wait_for 30 "$@" "$job" && diff -r "$work/results" "$M/directory/sub.$tries" && return $status
}
refuse "a mount for another namespace is not made in this one" 1 "nsenter" "$work/sbin/mount.cairn" "$D" "$job" -N /proc/1/ns/mnt
check "the helper waits for the disks in the mount of a subdirectory" syncs_subdirectory "$work/sbin/umount.fuse.cairn"
check "and so does cairn umount" syncs_subdirectory "$cairn" umount
check "and cairn flush" syncs_subdirectory flush_and_detach

mkdir "$work/broken" && cp "$work/sbin/umount.fuse.cairn" "$work/broken" && echo 'exit 127' > "$work/broken/cairn-mount" && chmod +x "$work/broken/cairn-mount"
refuse "the helper says what to do if cairn-mount cannot start" 32 "umount -l $job" "$work/broken/umount.fuse.cairn" "$job"

# D61: without a leader even the root cannot be opened. That does not mean that the mount is dead.
cannot_open() { ! (exec < "$job") 2> /dev/null; }
refuses() { ! "$@" 2> "$work/said" && grep "not written yet" "$work/said" && grep -q " $job " /proc/mounts; }
check "another mount" "$cairn" mount "$D" "$job" -o timeout=1
mount_pid=$(pgrep -f "^cairn-mount .*$job ")
queues() { mkdir "$job/queued.$((++tries))" && kill -STOP "$metaserver" && { mkdir "$job/queued.$tries/in" || ! kill -CONT "$metaserver"; }; }
check "it has queued a change" wait_for 30 queues
check "it has no leader" wait_for 30 cannot_open
check "cairn umount refuses" refuses "$cairn" umount "$job"
check "the helper refuses" refuses "$work/sbin/umount.fuse.cairn" "$job"
kill -CONT "$metaserver"
unsupervise "$job"
check "the mount is killed" kill -9 "$mount_pid"
check "the helper unmounts a dead mount" wait_for 10 "$work/sbin/umount.fuse.cairn" "$job"
