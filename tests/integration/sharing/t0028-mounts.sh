#!/bin/bash
# Two mounts agree about names and attributes at once. Mounts that are detached, moved or slow: no mount is taken away under
# its programs, no data lost.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0028-mounts
cluster_up --meta 1 --chunk 1
second=$work/second
mkdir "$second"
flock "$work/script.lock" "$cairn" mount "$D" "$second"
check "a mount keeps no lock of the script that has started it" flock -n "$work/script.lock" umount "$second"
# hold FILE TEXT: writes it and keeps the file open. (The shell closes a copy after each write, which flushes.)
hold() {
    python3 -c '
import os, sys, time
os.write(os.open(sys.argv[1], os.O_CREAT | os.O_WRONLY), sys.argv[2].encode())
time.sleep(100)' "$1" "$2" &
    holder=$!
    wait_for 5 test -s "$1"
}
let_go() { kill -9 $holder; wait $holder 2> /dev/null; }
mount_pid() { pgrep -n -f "^cairn-mount .*$1\$"; }

# A mount that has not heard of others for a while lets its kernel keep things for a moment: a new one for each change.
for change in $(python3 "$here/agree.py"); do
    "$cairn" mount "$D" "$second" > "$work/mount.out" 2>&1
    check "both see at once what was changed: $change" timeout 60 python3 "$here/agree.py" "$M" "$second" "$change"
    "$cairn" umount "$second" > /dev/null 2>&1
done

# A mount needs a descriptor for each disk. It takes all that it may have, and says when they run out.
check "a mount with a low soft limit" prlimit --nofile=64:4096 "$cairn" mount "$D" "$second" -o log="$work/few.log",timeout=2s
few=$(mount_pid "$second -o .*")
check "raises it" grep -E 'open files +4096 +4096' "/proc/$few/limits"
prlimit --pid "$few" --nofile=3:3
dd if=/dev/zero of="$second/few" bs=4k count=1 conv=fsync 2> /dev/null
check "and logs a lack" grep limit.descriptors "$work/few.log"
"$cairn" umount --force "$second" > /dev/null 2>&1

# A detached mount lives on for its open file; where it was, there is another one by now.
echo here > "$M/file"
check "a second mount" "$cairn" mount "$D" "$second"
old=$(mount_pid "$second")
exec 7> "$second/open"
check "it is detached" "$cairn" umount --force "$second"
check "another one takes its place" "$cairn" mount "$D" "$second"
kill "$old"
check "the detached one ends" wait_for 10 bash -c "! kill -0 $old"
exec 7>&-
check "the one in its place stays" grep -q here "$second/file"
"$cairn" umount "$second" > /dev/null 2>&1

# What a program has written, but nobody has sent yet, is not lost by `cairn dev up`.
old=$(mount_pid "$M")
refuse "a running mount is not moved" 7 "cairn umount $M" "$cairn" dev up --dir "$D" --mount "$second"
check "it runs on" test "$(mount_pid "$M")" = "$old"
hold "$M/written" all
umount -l "$M"
check "a detached one is replaced" "$cairn" dev up --dir "$D" --mount "$M"
check "and wrote all before" grep -qx all "$M/written"
let_go

# Only a mount of this cluster, made now, counts as mounted.
"$cairn" umount "$M" > /dev/null 2>&1
mount -t tmpfs none "$second"
touch "$second/other"
refuse "another file system is not unmounted" 7 "tmpfs, not of Cairn" "$cairn" umount "$second"
refuse "not by force either" 7 "tmpfs, not of Cairn" "$cairn" umount --force "$second"
check "it is still there" test -e "$second/other"
refuse "nor what is no mount" 10 "not mounted" "$cairn" umount "$work"
refuse "another file system with files is no mount" 1 "not empty" "$cairn" dev up --dir "$D" --mount "$second"
rm "$second/other"
check "an empty one is mounted over" "$cairn" dev up --dir "$D" --mount "$second"
check "with the cluster's files" grep -q here "$second/file"
"$cairn" umount "$second" > /dev/null 2>&1
umount "$second"
check "a mount by hand" "$cairn" mount "$D" "$second"
refuse "is not that of dev up" 1 "already a Cairn mount" "$cairn" dev up --dir "$D" --mount "$second"
"$cairn" umount "$second" > /dev/null 2>&1
check "the old place again" "$cairn" dev up --dir "$D" --mount "$M"

# Lines of /etc/fstab, with mount.cairn where mount(8) looks for it.
mkdir -p "$M/proj/in" "$work/sbin" "$work/all" "$work/part"
cp "$top/fuse/mount.cairn" "$build/fuse/cairn-mount" "$work/sbin"
ln -s mount.cairn "$work/sbin/mount.fuse.cairn"
cat > "$work/fstab" << END
$D        $work/all   cairn  _netdev,nofail,retry=80  0  0
$D:/proj  $work/part  cairn  _netdev,noatime,x-systemd.mount-timeout=2m  0  0
END
cat > "$work/by_table" << 'END'
set -e
mount -t overlay -o "lowerdir=$1/sbin:/usr/sbin" overlay /usr/sbin
for time in first second; do mount -a -T "$1/fstab" -O _netdev; done
findmnt -t fuse.cairn | grep "$1"
test "$(findmnt -n -t fuse.cairn | grep -c "$1/\(all\|part\) ")" = 2
test -d "$1/all/proj/in" -a -d "$1/part/in"
echo text > "$1/part/in/file"
umount "$1/part"
grep text "$1/all/proj/in/file"
ln -s in "$1/all/proj/link"
for path in proj/link ..; do mount -t cairn "$2:/$path" "$1/part" 2>&1 | grep "symbolic link"; done
umount "$1/all"
END
check "mounts by /etc/fstab: a cluster, and a directory of it" timeout 60 unshare --mount bash "$work/by_table" "$work" "$D"
cat > "$work/flags" << 'END'
set -ex
mount -t overlay -o "lowerdir=$1/sbin:/usr/sbin" overlay /usr/sbin
trap 'umount -l "$1/all" "$1/part"' EXIT
not() { ! "$@"; }
mount -t cairn -o async,dirsync,iversion,lazytime,mand,nodiratime,nosymfollow,nouser,silent,strictatime "$2" "$1/all"
ln -s file "$1/all/proj/in/link"
not cat "$1/all/proj/in/link"
mount -T "$1/fstab" "$1/part"
for place in all/proj part; do # without a line in the table, and with one
    point=$1/${place%/*} file=$1/$place/in/file
    exec 3>> "$file"
    not mount -o remount,ro "$point"
    exec 3>&-
    mount -T "$1/fstab" -o remount,ro,noexec "$point"
    findmnt -n -o OPTIONS "$point" | grep '^ro,nosuid,nodev,noexec'
    not touch "$file"
    mount -o remount,rw "$point"
    touch "$file"
    test "$(findmnt -n "$point" | wc -l)" = 1
done
# The kernel keeps attributes for 200 ms.
is_noted() { touch -a -d 2001-01-01 "$1/in/file" && cat "$1/in/file" && sleep .5 && test "$(stat -c %X "$1/in/file")" -gt 1000000000; }
not is_noted "$1/part"
mount -o remount,atime "$1/part"
is_noted "$1/part"
mkdir "$1/all/inner"
cairn-mount "$2" "$1/all/inner" -o ro
test -d "$1/all/inner/proj"
not cairn-mount "$2" "$1/all/inner" -o nonempty
umount "$1/all/inner"
END
check "the options of mount(8); remount; a mount inside of another" timeout 60 unshare --mount bash "$work/flags" "$work" "$D"

# A mount that cannot write yet has longer than any other daemon; a daemon that had to be killed is told.
other=$work/other
check "another cluster" "$cairn" dev up --dir "$other" --meta 1 --chunk 1
kill -STOP "$(cat "$other/c1/pid")"
timeout 60 "$cairn" dev down --dir "$other" > "$work/other.out" 2>&1 &
killed=$!
frozen=$(cat "$D/c1/pid")
kill -STOP "$frozen"
hold "$M/late" late
cluster_down &
down=$!
sleep 22
kill -CONT "$frozen"
check "a late mount is waited for" wait $down
check "and has written all" bash -c "'$cairn' dev up --dir '$D' --mount '$M' && grep -qx late '$M/late'"
let_go
wait $killed
check "a daemon that was killed is told" test "$?" -eq 1 -a -n "$(grep 'c1 .* was killed' "$work/other.out")"
check "cluster stops" cluster_down
