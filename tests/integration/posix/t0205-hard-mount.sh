#!/bin/bash
# A job on a mount with the default options outlives an outage of the whole cluster, and a job that is killed meanwhile ends, even with
# unsent data. Meanwhile, each command around the mount ends, or says what it waits for.
# OUTAGE=300 for the long form. The default is shorter than the timeout of `soft`: a unit test shows that there is no limit.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0205-hard-mount
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
exec < /dev/null
few_shards 32 --meta 1 --chunk 2
cluster_up
H=$work/hard && mkdir "$H" "$work"/{idle,idle2,sbin}
cp "$top/fuse/umount.fuse.cairn" "$build/fuse/cairn-mount" "$work/sbin"
trap 'finish_code=$?; umount -l "$H" "$work"/idle* > /dev/null 2>&1; (exit $finish_code); finish' EXIT
refuse "timeout=0 is refused" 2 "use -o hard" "$cairn" mount "$D" "$H" -o timeout=0
check "a mount" "$cairn" mount "$D" "$H" -o log="$work/hard.log"
check "is hard by default" eval 'getfattr --only-values -n system.cairn.options "$H" | grep ^hard,'
check "an idle mount" "$cairn" mount "$D" "$work/idle"
# Where the helper is installed, umount(8) ends an idle mount when it is told to.
timeout 120 unshare --mount bash -c '
    umount -l "$0"/{hard,idle,mnt}
    mount -t overlay -o "lowerdir=$0/sbin:/usr/sbin" overlay /usr/sbin && /usr/sbin/cairn-mount "$1" "$0/idle2" && touch "$0/packaged" || exit
    until [ -e "$0/leases-ended" ]; do sleep 0.1; done
    timeout 10 umount "$0/idle2" || ! umount -l "$0/idle2"' "$work" "$D" & packaged=$!
check "and one with the helper" wait_for 30 test -e "$work/packaged"
head -c 3M /dev/urandom > "$work/input" && cp "$work/input" "$M/input" && sync "$M/input"

# Each opens a file in a directory of its own, because a wait for the kernel's lock of a directory cannot be interrupted. It then
# runs its Python statement when the outage has begun.
job() { # NAME STATEMENT
    mkdir "$M/$1" && touch "$M/$1/file" && ulimit -c 0
    exec python3 -c "
import os, shutil, time
os.chdir('$H/$1')
fd = os.open('file', os.O_CREAT | os.O_WRONLY)
os.fsync(fd)
open('$work/ready-$1', 'w')
while not os.path.exists('$work/outage'):
    time.sleep(0.05)
$2"
}
job writer "os.write(fd, b'kept'); os.fsync(fd); os.close(fd)" & survivors=$!
job copier "os.mkdir('result'); shutil.copy('../input', 'result/output')" & survivors+=" $!"
job syncing "os.write(fd, b'x'); os.fsync(fd)" & victims=$!
job sleeping "os.write(fd, b'x'); [os.dup(fd) for _ in range(20)]; time.sleep(1000)" & victims+=" $!"
job crashing "os.write(fd, b'x'); os.abort()" & victims+=" $!"
job exiting "os.write(fd, b'kept'); os._exit(0)" & survivors+=" $!"
job reading "open('../input', 'rb').read()" & victims+=" $!"
(cd "$H" && wait_for 120 test -e "$work/leases-ended" && unset CAIRN_CLUSTER && timeout 5 "$cairn" status 2> "$work/asked") & asker=$!
all_ready() { [ "$(find "$work" -maxdepth 1 -name 'ready-*' | wc -l)" = 7 ]; }
check "the jobs run" wait_for 60 all_ready

"$cairn" dev kill m1 c1 c2 > /dev/null && touch "$work/outage"
began=$SECONDS
sleep 3
have_ended() { for pid; do ! grep -qs '^State:.[^Z]' "/proc/$pid/status" || return; done; }
kill $victims 2> /dev/null
check "killed jobs end during the outage" wait_for 15 have_ended $victims
echo "# they have ended after $((SECONDS - began - 3)) s"
check "the mount logs why programs wait" wait_for 30 grep mount.waiting "$work/hard.log"
timeout 30 "$cairn" mount "$D" "$H" 2> "$work/again" & again=$!
touch "$work/leases-ended"
check "an idle mount is unmounted" timeout 10 "$cairn" umount "$work/idle"
check "also by umount" wait $packaged
says_why() { timeout 5 "$@" 2>&1 | grep "waiting until the cluster has the last changes"; }
check "an unmount with unsent data says why it waits" says_why "$cairn" umount "$H"
check "so does the helper" says_why "$work/sbin/umount.fuse.cairn" "$H"
wait $again $asker
check "a second mount there is refused" grep "already a Cairn mount" "$work/again"
check "a command in the mount finds the cluster, and says that it is down" grep "no metadata leader" "$work/asked"
while [ $((SECONDS - began)) -lt "${OUTAGE:-0}" ]; do sleep 1; done
for pid in $survivors; do check "another job waits" eval "! have_ended $pid"; done

"$cairn" dev start m1 c1 c2 > /dev/null
for pid in $survivors; do check "and ends well afterwards" eval "wait_for 90 have_ended $pid && wait $pid"; done
check "its data is there" eval 'cmp "$work/input" "$M/copier/result/output" && [ "$(cat "$M"/{writer,exiting}/file)" = keptkept ]'
check "the log says that, too" wait_for 20 grep mount.resumed "$work/hard.log"
check "the mount ends cleanly" timeout 60 "$cairn" umount "$H"
