#!/bin/bash
# A mount and its supervisor outlive the reader of their log, as when journald is stopped. Programs that they run get SIGPIPE
# as usual.
# shellcheck source=tests/lib/integration.sh
. "$(dirname "$0")/../../lib/integration.sh"
begin t0272-closed-log
cluster_up --meta 1 --chunk 1 --replicas 1
at=$work/second program=$build/fuse/cairn-mount
mkdir "$at" && mkfifo "$work/log"
leave() { local code=$?; umount -l "$at" 2> /dev/null; return $code; }
trap 'leave; finish' EXIT
echo kept > "$M/file"
server() { pgrep -of "^$program $D $at "; }
serves() { echo "$1" > "$at/$1" && timeout 20 grep -x "$1" "$M/$1"; } # WORD
passes_sigpipe_on() { (((0x$(awk '/^SigIgn/ { print $2 }' "/proc/$(server)/status") >> 12 & 1) == 0)); }

grep -q mount.ready "$work/log" &
check "a mount logs to a pipe" env --default-signal=PIPE "$program" "$D" "$at" -o "log=$work/log"
wait $!
check "it does not ignore SIGPIPE, which its children would inherit" passes_sigpipe_on
first=$(server)
check "its process is killed, which both the supervisor and the successor log" kill -KILL "$first"
check "the successor serves" wait_for 20 serves word
check "it is unmounted" "$cairn" umount "$at"
