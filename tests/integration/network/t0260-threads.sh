#!/bin/bash
# B25, L79: while workers move bulk data, a chunkserver is killed, another mount overwrites a file that is being read, and the mount is
# handed over. No byte is wrong. `./check.sh soak threads` runs it on programs with ThreadSanitizer, which must report nothing.
# With random addresses, the range that ThreadSanitizer allows often has no room for the mapping of the database.
[ -n "${HAS_FIXED_ADDRESSES:-}" ] || HAS_FIXED_ADDRESSES=1 exec setarch -R bash "$0" "$@"
. "$(dirname "$0")/../../lib/integration.sh"
begin t0260-threads
[ "$(nproc)" -gt 1 ] || { skip "all" "one core has no workers"; exit 0; }
# libevent removes a closed socket from epoll only at its next wait. If a worker has opened a file with that number since, the call
# fails harmlessly, but looks like a race on the descriptor.
echo 'race:epoll_ctl' > "$work/suppressions"
# The notifier is a fork of the mount that starts threads of its own.
export TSAN_OPTIONS="log_path=$work/tsan suppressions=$work/suppressions die_after_fork=0" CAIRN_ENCRYPT=always
cluster_up --meta 1 --chunk 3 --replicas 2
second=$work/second log=$work/second.log
mkdir "$second"
trap 'code=$?; touch "$work/stop"; umount -l "$second" 2> /dev/null; (exit $code); finish' EXIT
for name in old new; do head -c "${SIZE_MIB:-16}M" /dev/urandom > "$work/$name"; done

server() { pgrep -of "^$build/fuse/cairn-mount $D $second "; }
thread_count() { find "/proc/$(server)/task" -mindepth 1 -maxdepth 1 | wc -l; }
put() { dd if="$work/$1" of="$2" bs=1M conv=notrunc,fsync status=none; }
reads_as() { dd if="$2" bs=1M status=none "${@:3}" | cmp - "$work/$1"; }
# Writes a file, and reads it through the page cache and past it. Each round adds a line to $work/rounds.N.
stream() {
    local file=$second/stream$1 name
    until [ -e "$work/stop" ]; do
        for name in old new; do
            put $name "$file" && dd if="$file" iflag=nocache count=0 status=none || return
            reads_as $name "$file" && reads_as $name "$file" iflag=direct || return
            echo >> "$work/rounds.$1"
        done
    done
}
rounds() { wc -l < "$work/rounds.$1"; }
# Each stream finishes one more round.
streams_go_on() {
    local first second
    first=$(rounds 1) second=$(rounds 2)
    wait_for 120 eval '[ "$(rounds 1)" -gt $first ] && [ "$(rounds 2)" -gt $second ]'
}
# The recall meets replies that workers are sending. No old page may stay in the reader's cache.
overwrite_is_seen() {
    local reader
    put old "$M/shared" || return
    cat "$second/shared" > /dev/null &
    reader=$!
    put new "$M/shared" && wait $reader && reads_as new "$second/shared"
}
no_reports() { ! head -n 60 "$work"/tsan.* 2> /dev/null | grep .; }

check "a second mount" "$build/fuse/cairn-mount" "$D" "$second" -o log="$log"
idle_threads=$(thread_count)
touch "$work"/rounds.{1,2}
stream 1 > "$work/stream1.out" 2>&1 & one=$!
stream 2 > "$work/stream2.out" 2>&1 & two=$!
check "two streams run" streams_go_on
check "on workers" test "$(thread_count)" -gt "$idle_threads"
check "a reader sees another mount's overwrite" overwrite_is_seen
"$cairn" dev kill --dir "$D" c2 > /dev/null
check "they outlive a chunkserver" streams_go_on
check "which comes back" "$cairn" dev start --dir "$D" c2
check "the mount is handed over" eval '"$build/fuse/cairn-mount" --replace "$second" && grep after=handover "$log"'
check "they outlive that" streams_go_on
pkill -KILL -f "^cairn-notifier $second\$"
check "a new notifier is forked beside the workers" overwrite_is_seen
touch "$work/stop"
check "no byte was wrong" eval 'wait $one && wait $two || ! tail "$work"/stream?.out'
check "the mount ends" eval 'timeout 60 "$cairn" umount "$second" && wait_for 60 eval "! server" && ! grep -E "$broken" "$log"'
check "the daemons end" cluster_down
check "ThreadSanitizer reports nothing" no_reports
