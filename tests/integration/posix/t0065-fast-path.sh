#!/bin/bash
# Everyday commands stay on the fast path. Nothing here is timed: a step counts entries of the log, or works while the leader is stopped.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0065-fast-path
cluster_up --meta 1 --chunk 1 --replicas 1
second=$work/second tree=$work/tree
mkdir "$second" "$tree" "$M/old"
trap 'finish_code=$?; umount -l "$second" 2> /dev/null; (exit $finish_code); finish' EXIT
for i in $(seq 40); do head -c 100000 /dev/urandom > "$work/$i" && cp "$work/$i" "$M/old/$i"; done
for i in $(seq 200); do mkdir -p "$tree/$((i % 5))" && echo "$i" > "$tree/$((i % 5))/$i"; done
chmod 640 "$tree"/1/* && chown 1000:100 "$tree"/2/*
check "a second mount" "$cairn" mount "$D" "$second"
pid_of() { pgrep -f "cairn-$1.*$D/"; }

# entries_below COUNT COMMAND...: a change that waits is an entry by itself, and these commands make two or more for a name.
entries_below() {
    local limit=$1 before; shift
    sync "$M" && before=$(entries) && "$@" && sync "$M/old" || return # the root would also sync each file
    echo "$(($(entries) - before)) entries" && [ $(($(entries) - before)) -lt "$limit" ]
}
entries() { status_json | sed -n 's/.*"commit_index": \([0-9]*\).*/\1/p'; }
listed() { (cd "$1" && find . -mindepth 1 -printf "%p %m $2\n" | sort); }
same() { diff <(listed "$1" "$3") <(listed "$2" "$3") && diff -r "$1" "$2"; }
mkdir "$M/a" "$M/r" "$M/g" && chgrp 100 "$M/g" && chmod g+s "$M/g" && mkdir "$work/g" && chgrp 100 "$work/g" && chmod g+s "$work/g"
check "cp -a waits for no single file" entries_below 200 cp -a "$tree" "$M/a"
# Without the option rsync leaves the time of a directory alone if it is right to the second.
check "nor does rsync -a" entries_below 200 rsync -a --modify-window=-1 "$tree" "$M/r"
check "nor cp -r into a set-gid directory" entries_below 200 cp -r "$tree" "$M/g"
cp -r "$tree" "$work/g"
check "another host sees what cp -a has kept" same "$tree" "$second/a/tree" "%U %G %T@"
check "and rsync -a" same "$tree" "$second/r/tree" "%U %G %T@"
check "and the groups of a local set-gid directory" same "$work/g" "$second/g" "%U %G"
head -c 1M /dev/zero > "$M/pages"
check "fdatasync of an overwrite commits nothing" entries_below 20 python3 -c "
import os
file = os.open('$M/pages', os.O_RDWR)
for i in range(100): os.pwrite(file, b'x' * 4096, i * 4096), os.fdatasync(file)"
check "SQLite's locks stay in the mount" entries_below 100 python3 -c "
import sqlite3
base = sqlite3.connect('$M/base', isolation_level=None)
base.execute('create table t (a)')
for i in range(500): base.execute('select * from t').fetchall()"

# without_leader COMMAND...
without_leader() {
    local leader status; leader=$(pid_of metaserver)
    kill -STOP "$leader" && timeout -s KILL 10 "$@" > /dev/null
    status=$?
    kill -CONT "$leader" && return $status
}
mkdir -p "$M/job/spool" "$M/job/src" && for i in $(seq 20); do echo "$i" > "$M/job/src/$i"; done
sync "$M" && ls -l "$M/job/src" > /dev/null
check "own files are read without the leader after a listing" without_leader cat "$M"/job/src/{1..20}
ls "$second/job/spool" && sleep 1 # the kernel keeps attributes for less
check "a mount keeps its cache when another host lists one directory" without_leader stat "$M"/job/src/{1..20}

find "$second/a" -ls > /dev/null
check "a second walk needs no leader" without_leader ls -lR "$second/a"
check "nor does a missing name" without_leader test ! -e "$second/a/tree/1/missing"
change_tree() { mv "$1/1/1" "$1/2/moved" && rm "$1/3/3" && mkdir "$1/4/new" && chmod 600 "$1/0/5"; }
check "the next walk shows another host's changes" eval 'change_tree "$tree" && change_tree "$M/a/tree" && same "$tree" "$second/a/tree" %U'

# As Samba does. marks set|get DIRECTORY VALUE FIRST LAST
marks=(python3 -c '
import os, sys
verb, top, value, first, last = sys.argv[1:]
for path in [top] + [f"{top}/{n}" for n in range(int(first), int(last) + 1)]:
    if verb == "set":
        path == top or open(path, "a").close()
        os.setxattr(path, "user.DOSATTRIB", value.encode()), os.utime(path)
    assert os.getxattr(path, "user.DOSATTRIB") == value.encode() and os.listxattr(path) == ["user.DOSATTRIB"], path')
mark_anew() { mkdir "$M/smb$((++tries))" && entries_below 100 "${marks[@]}" set "$M/smb$tries" one 1 100 && mv "$M/smb$tries" "$M/smb"; }
tries=0
check "extended attributes are written behind" wait_for 10 mark_anew
check "another host sees them" "${marks[@]}" get "$second/smb" one 1 100
check "and keeps them" without_leader "${marks[@]}" get "$second/smb" one 1 100
check "until they change" eval '"${marks[@]}" set "$M/smb" two 1 9 && "${marks[@]}" get "$second/smb" two 1 9'
check "large ones go to the leader" eval 'mkdir "$M/large" && "${marks[@]}" set "$M/large" 1 1 2 && "${marks[@]}" set "$M/large" "$(seq 999)" 1 2 && sync "$M"'

# Files that have just changed are not opened ahead.
is_old() { [ $(($(date +%s) - $(stat -c %Z "$M/old/40"))) -gt 4 ]; }
wait_for 10 is_old
mount_anew() { "$cairn" umount "$second" && "$cairn" mount "$D" "$second"; }
check "a new mount" mount_anew
stat "$second"/old/{1,2,3} > /dev/null
check "it has the list of a directory after three names of it" without_leader stat "$second"/old/{4..40}

served() { awk '/^rchar/ { print $2 }' "/proc/$(pid_of chunkserver)/io"; }
has_served() { [ "$(served)" -gt "$1" ]; }
reads_ahead() {
    local before; before=$(served)
    ls -l "$second/old" > /dev/null && cat "$second"/old/{1..5} > /dev/null && wait_for 10 has_served $((before + 2000000))
}
check "it reads the small files of a listed directory ahead" reads_ahead
changes() { for i in $(seq 6 2 38); do echo new | tee "$work/$i" > "$M/old/$i"; done && rm "$M/old/40"; }
check "another host changes them" changes
is_current() { for i in $(seq 39); do cmp "$work/$i" "$second/old/$i" || return; done && [ ! -e "$second/old/40" ]; }
check "the reader sees that" is_current
check "a mount ends while it holds such files" eval 'mount_anew && reads_ahead && "$cairn" umount "$second"'
check "the metadata is in order" timeout 60 "$cairn" fsck --cluster "$D"
check "cluster stops" cluster_down
