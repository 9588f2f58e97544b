#!/bin/bash
# A mount that crashes is mounted again, as it was after its last remount; five times at most. Not so one that was killed, or that an
# operator has unmounted meanwhile. While the cluster is away, nothing can be written into the directory below it.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0073-mount-crashes
cluster_up --meta 1 --chunk 1
at=$work/second log=$work/second.log
mkdir "$at"
trap 'code=$?; umount -l "$at" 2> /dev/null; (exit $code); finish' EXIT
ulimit -c 0
echo kept > "$M/file"; sync "$M/file"
mount_it() { "$cairn" mount "$D" "$at" -o log="$log"; }
server() { pgrep -f "^cairn-mount $D $at "; }
is_alone() { ! server && ! pgrep -f "^cairn-watcher $at"; }
is_back() { [ "$(server)" != "$old" ] && grep -qx kept "$at/file"; }
crash() { old=$(server); kill -"${1:-ABRT}" "$old"; }

check "it is mounted" mount_it
exec 7< "$at/file"
kill -HUP "$(pgrep -f "^cairn-watcher $at")" # it must live through that
crash
check "after a crash it is back" wait_for 10 is_back
check "once" test "$(grep -c " $at " /proc/self/mounts)" = 1
check "a file that was open fails" bash -c '! cat <&7'
exec 7<&-
check "it can be written" touch "$at/new"
check "it is made read-only" "$cairn" mount "$D" "$at" -o remount,ro
for n in 2 3 4 5; do crash; check "back after crash $n" wait_for 10 is_back; done
refuse "and still read-only" 1 "Read-only" touch "$at/newer"
crash
check "the sixth crash is the last" wait_for 10 is_alone
check "the log says so" grep "crashes too often" "$log"

check "it is mounted by hand" mount_it
crash KILL
check "a killed one is not mounted again" wait_for 10 is_alone
check "it is mounted by hand again, without standard descriptors" timeout 30 sh -c 'exec "$@" <&- >&- 2>&-' sh "$cairn" mount "$D" "$at" -o log="$log"
check "it is unmounted" "$cairn" umount "$at"
check "which ends both processes" wait_for 10 is_alone

check "it is mounted a last time" mount_it
"$cairn" dev kill --dir "$D" m1 > /dev/null
crash
check "without a cluster the next one tries" wait_for 10 eval '[ -n "$(server)" ] && [ "$(server)" != "$old" ]'
refuse "and the directory takes nothing" 1 "not connected" touch "$at/below"
check "an operator unmounts it" "$cairn" umount --force "$at"
"$cairn" dev start --dir "$D" m1 > /dev/null
check "then it is given up" wait_for 60 is_alone
check "and stays unmounted" bash -c "! grep ' $at ' /proc/self/mounts"
