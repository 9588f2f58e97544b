#!/bin/bash
# The notifier (L34). A mount that is killed or crashes while an invalidation waits for a page ends, and so do the calls of its
# programs. A notifier that is killed is replaced, and no invalidation is lost.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0089-notifier
cluster_up --meta 1 --chunk 1
at=$work/second log=$work/second.log
mkdir "$at"
trap 'code=$?; umount -f -l "$at" 2> /dev/null; (exit $code); finish' EXIT
ulimit -c 0
mkdir "$M/limited"
head -c 1M /dev/urandom > "$M/limited/file"; echo old > "$M/shared"; sync "$M"
"$cairn" quota set "$M/limited" --size 1M --yes > /dev/null
mount_it() { "$cairn" mount "$D" "$at" -o log="$log" && find_them; }
find_them() { server=$(pgrep -f "^cairn-mount $D $at ") && notifier=$(pgrep -f "^cairn-notifier $at\$"); }
has_ended() { for pid; do [ -z "$(ls "/proc/$pid/task/"*/fd 2> /dev/null | grep -x '[0-9]*')" ] || return; done; }
is_stopped() { grep -q '^State:.T' "/proc/$1/status"; }
stop() { kill -STOP "$1" && wait_for 10 is_stopped "$1"; }
waits_for_page() { grep -qs 'folio_wait\|folio_lock\|on_page_bit\|lock_page' "/proc/$1/task/"*/{wchan,stack}; } # wchan is 0 in Linux 5.10
# It keeps the lock of its page until the reply, and the mount invalidates that page before it replies (Q9).
refused_writes() {
    exec python3 -c "
import errno, os, sys
fd = os.open('$at/limited/file', os.O_WRONLY)
while True:
    try:
        os.pwrite(fd, b'x', 2 << 20)
    except OSError as e:
        if e.errno != errno.EDQUOT:
            break"
}
stops_during_wait() { stop "$server" && waits_for_page "$notifier" || { kill -CONT "$server"; false; }; }
is_back() { grep -qx old "$at/shared" && find_them; }

for signal in KILL ABRT; do
    check "it is mounted" mount_it
    refused_writes & writer=$!
    check "an invalidation waits for the page of a write" wait_for 20 stops_during_wait
    [ $signal = ABRT ] || unsupervise "$at"
    kill -$signal "$server"; kill -CONT "$server" 2> /dev/null
    check "after SIG$signal the mount, its notifier and the write end" wait_for 10 has_ended "$server" "$notifier" "$writer"
done
check "after the crash it is back" wait_for 10 is_back

# The same with a request that the mount has not read. The reply to the write does not wait for a stopped notifier.
locks_page='
import contextlib, os, signal, sys
def stop(pid):
    os.kill(int(pid), signal.SIGSTOP)
    while "\nState:\tT" not in open(f"/proc/{pid}/status").read():
        pass
path, notifier, server = sys.argv[1:]
fd, last_page = os.open(path, os.O_RDWR), (1 << 20) - 4096
os.fstat(fd)
stop(notifier)
with contextlib.suppress(OSError):
    os.pwrite(fd, bytes(8192), last_page)
stop(server)
os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
os.pread(fd, 1, last_page)'
python3 -c "$locks_page" "$at/limited/file" "$notifier" "$server" 2> /dev/null & reader=$!
check "a read waits for a stopped mount" wait_for 20 eval 'is_stopped "$server" && waits_for_page "$reader"'
kill -CONT "$notifier"
check "and an invalidation for its page" wait_for 10 waits_for_page "$notifier"
unsupervise "$at"
kill -KILL "$server"
check "after SIGKILL all three end" wait_for 10 has_ended "$server" "$notifier" "$reader"

check "it is mounted" mount_it
exec 7< "$at/shared"
read_open() { python3 -c 'import os; print(os.pread(7, 3, 0).decode())'; }
has_notice() { ss -xp | grep -E "^u_seq +ESTAB +[1-9].*pid=$notifier,"; }
check "a page is cached" test "$(read_open)" = old
stop "$notifier"
echo new | dd of="$M/shared" conv=notrunc status=none & writer=$!
check "another host's write waits for a stopped notifier" wait_for 10 has_notice
kill -KILL "$notifier"
check "and goes on when that is killed" wait_for 20 has_ended "$writer"
check "the old page is gone" test "$(read_open)" = new
check "the log tells of it" grep notifier.ended "$log"
exec 7<&-
check "there is a new one" find_them

# A thread of the killed one survives while its page waits for the stopped chunkserver.
chunkserver=$(pgrep -f "cairn-chunkserver.*$D/")
python3 -c "$locks_page" "$at/limited/file" "$notifier" "$chunkserver" & reader=$!
check "a read waits for a stopped chunkserver" wait_for 20 eval 'is_stopped "$chunkserver" && waits_for_page "$reader"'
kill -CONT "$notifier"
check "and an invalidation for its page" wait_for 10 waits_for_page "$notifier"
kill -KILL "$notifier"
check "that notifier is replaced, too" wait_for 10 eval '[ "$(grep -c notifier.ended "$log")" = 2 ]'
kill -CONT "$chunkserver"
check "the read succeeds" wait "$reader"
check "the old notifier ends" wait_for 10 has_ended "$notifier"

check "there is a new one" wait_for 10 find_them
prlimit --pid "$server" --nofile=3:
kill -KILL "$notifier"
check "without descriptors it is not replaced at once" wait_for 10 eval '[ "$(grep -c notifier.ended "$log")" = 3 ] && ! find_them'
prlimit --pid "$server" --nofile=1024:
first=$server
check "but as soon as there are some" wait_for 10 eval 'find_them && [ "$server" = "$first" ]'
exec 7>> "$at/shared"
echo unsynced >&7
prlimit --pid "$server" --nofile=3:
kill -KILL "$notifier"
check "a mount that cannot replace it ends" wait_for 30 grep notifier.failed "$log"
check "its data is written" wait_for 20 grep unsynced "$M/shared"
exec 7>&-
check "and it comes back" wait_for 20 eval 'grep unsynced "$at/shared" && find_them'

# L37: a new leader wants all delegations back, and each needs an invalidation.
check "it uses many files" python3 -c "
import os
os.mkdir('$at/many')
for n in range(${FILES:-30000}):
    os.close(os.open(f'$at/many/{n}', os.O_CREAT | os.O_WRONLY))
    os.close(os.open(f'$at/many/{n}', os.O_RDONLY))"
sync "$at"
check "the metaserver restarts" eval '"$cairn" dev kill --dir "$D" m1 && "$cairn" dev start --dir "$D" m1'
check "after an election, a mount with many files lets others write" sh -c "echo new > '$M/shared'"
check "and keeps its session" eval 'grep new "$at/shared" && ! grep session.lost "$log"'
check "it is unmounted" "$cairn" umount "$at"
check "which ends the notifier" wait_for 10 has_ended "$server" "$notifier"
