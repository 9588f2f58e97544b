#!/bin/bash
# F11: a mount that was idle for a minute before it fell asleep stops no snapshot, and changes none when it wakes up. One that may have
# unsent writes in that directory loses its session after its timeout (F34), and sends them again in its next one.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0179-sleeping-mount
. "$here/snapshots.sh"
start --chunk 2
mount_at "$second" "$D" -o timeout=20s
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
check "for which the mount keeps its session" eval '! grep session.expired "$D/m1/log"'
check "this one gets its snapshot, too" take busy s
check "the leader has named the mount" grep "pause.aborted.*no answer from.*${second:0:20}" "$D/m1/log"
check "and has ended its session after its timeout" grep -E "session.expired.*silent_ms=[2-9][0-9]{4} cause=pause" "$D/m1/log"
kept=$("$cairn" cat cairn:/busy/.snap/s/file)
kill -CONT "$sleeper"
check "awake, its program loses nothing" eval 'end_writer && has busy/file old'
check "and the snapshot stays" has busy/.snap/s/file "$kept"
