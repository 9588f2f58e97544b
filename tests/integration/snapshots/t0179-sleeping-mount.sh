#!/bin/bash
# F11: a mount that was idle for a minute before it fell asleep stops no snapshot, and changes none when it wakes up. One that may have
# unsent writes stops the snapshots of that directory. Health says so, and the mount loses nothing.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0179-sleeping-mount
. "$here/snapshots.sh"
start --chunk 2
mount_at "$second"
sleeper=$(second_pid)
mkdir "$M"/{idle,busy,other} && touch "$M"/{idle,busy}/file
# Only this process has the file open: each close of an inherited descriptor would wait for the sleeping mount.
# It overwrites the file with each line that it gets.
writer() {
    coproc python3 -uc '
import os, sys
fd = os.open(sys.argv[1], os.O_WRONLY)
while (line := input()) != "end":
    print(os.pwrite(fd, line.encode(), 0))
os.fsync(fd), os.close(fd), print(), input()' "$1"
}
tell() { echo "$1" >&"${COPROC[1]}" && read -rt 100 -u "${COPROC[0]}"; }
end_writer() { local pid=$COPROC_PID; tell end && echo >&"${COPROC[1]}" && wait "$pid"; }
has() { equal "$("$cairn" cat "cairn:/$1")" "$2"; }

check "the cluster has had a snapshot" take other first
writer "$second/idle/file"
check "a mount writes, and makes private files" eval 'tell old && mkdir "$second/idle/private" && echo x > "$second/idle/private/file"'
sleep 75 # the minute is what this tests, and a look at the files would recall them
kill -STOP "$sleeper"
check "asleep after a minute, it stops no snapshot" take idle s
check "which has all that it wrote" eval 'has idle/.snap/s/file old && has idle/.snap/s/private/file x'
kill -CONT "$sleeper"
check "awake, it writes to its open file" eval 'tell new && end_writer && has idle/file new'
check "and not to the snapshot" has idle/.snap/s/file old

writer "$second/busy/file"
check "it writes, and falls asleep at once" eval 'tell old && kill -STOP "$sleeper"'
check "another directory gets its snapshot" take other second
check "this one gets a schedule" "$cairn" snapshot schedule cairn:/busy --hourly 2
check "health says that it is late" wait_for 90 says "SNAPSHOT_LATE.*/busy"
check "and names the mount" says "$second|$(hostname)"
check "no snapshot lacks the write" equal "$(snapshots_of busy)" ""
check "others write meanwhile" put "$0" "$M/other/file"
kill -CONT "$sleeper"
check "awake, it lets a snapshot pass" take busy s
check "it has lost nothing" eval 'tell new && end_writer && has busy/.snap/s/file old && has busy/file new'
check "nor its session" eval '! grep session.expired "$D/m1/log"'
check "the schedule catches up" wait_for 400 eval 'snapshots_of busy | grep auto- && ! says SNAPSHOT_LATE'
