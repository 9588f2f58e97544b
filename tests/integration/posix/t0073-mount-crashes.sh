#!/bin/bash
# A mount outlives its process: after a crash, after SIGKILL, and on request. succession.py has what programs see of that.
#   ROUNDS=50 for the long form
. "$(dirname "$0")/../../lib/integration.sh"
begin t0073-mount-crashes
cluster_up --meta 1 --chunk 2
at=$work/second volume=$work/volume log=$work/second.log program=$work/cairn-mount
mkdir "$at" "$volume" "$M/app"
trap 'code=$?; umount -l "$volume" "$at" 2> /dev/null; (exit $code); finish' EXIT
ulimit -c 0
chmod 755 "$work"
echo kept > "$M/app/file"; sync "$M/app/file"
install_it() { install "${1:-$build/fuse/cairn-mount}" "$program.new" && mv "$program.new" "$program"; }
mount_it() { "$program" "$D" "$at" -o log="$log${1:-}"; }
replace=("$build/fuse/cairn-mount" --replace)
server() { pgrep -of "^$program $D $at "; }
is_alone() { ! server && ! pgrep -f "^cairn-supervise $at"; }
starts() { grep -c mount.continued "$log"; }
crash() { local before; before=$(starts); kill -"${1:-ABRT}" "$(server)" && wait_for 20 eval '[ "$(starts)" -gt $before ] || is_alone'; }
is_installed_one() { [ "/proc/$(server)/exe" -ef "$program" ]; }

install_it
check "it is mounted, with a volume" eval 'mount_it && mount --bind "$at/app" "$volume"'
kill -HUP "$(pgrep -f "^cairn-supervise $at")" # it must live through that
for case in ${CASES:-$(python3 "$here/succession.py")}; do
    check "${case//_/ }" timeout 800 python3 "$here/succession.py" "$case" "$at" "$volume" "$M/app" "$cairn" "$D"
    grep '^# ' "$work/step.out"
done
check "only SIGKILL has ended a process" eval '! grep -E "$broken" "$log"'
[ -z "${CASES:-}" ] || exit 0

install_it
check "an upgrade brings the new program" eval '! is_installed_one && "${replace[@]}" "$at" && is_installed_one'
check "which also follows a crash" eval 'crash && is_installed_one && grep -x kept "$volume/file"'
supervisor() { pgrep -f "^cairn-supervise $at"; }
kill_supervisor() { local old; old=$(supervisor) && kill -KILL "$old" && wait_for 10 eval 'supervisor | grep -vx "$old"'; }
check "a killed supervisor is replaced, and so is that one" eval 'kill_supervisor && kill_supervisor'
check "the new one outlives a handover, and follows crashes" eval '"${replace[@]}" "$at" && crash KILL && crash KILL && grep -x kept "$volume/file"'
check "a service that mounts again then finds it done" eval 'mount_it && [ "$(grep -c " $at " /proc/self/mounts)" = 1 ]'
refuse "but not with other options" 1 "already a Cairn mount" "$program" "$D" "$at" -o ro
refuse "another user cannot ask" 1 "only the user" setpriv --reuid 1001 "$program" --replace "$at"
refuse "nor can a volume" 1 "inside a mount" "${replace[@]}" "$volume"
only_volume='findmnt -nrt fuse.cairn -o TARGET | grep -vxF "$0" | xargs -n1 umount -l -i -c; exec "$@"'
refuse "nor is a mount skipped that only a volume shows" 1 "inside a mount" unshare --mount sh -c "$only_volume" "$volume" "${replace[@]}"
refuse "it takes no options" 2 "does not accept -o" "${replace[@]}" -o ro "$at"
refuse "nor is any directory a mount" 1 "not mounted there" "${replace[@]}" "$work"
install_it /bin/false
refuse "a broken program does not take over" 1 "failed its test run" "${replace[@]}" "$at"
check "nor does it end the mount after a kill" eval 'crash KILL && grep -x kept "$volume/file"'
printf '#!/bin/sh\nread line < "%s"\n' "$volume/file" > "$work/needy" && install_it "$work/needy"
refuse "nor one that needs the mount" 1 "needs files on this mount" "${replace[@]}" "$at"
install_it
check "the old one goes on" touch "$volume/new"
check "a mount in the foreground is replaced, too" eval '"${replace[@]}" "$M" && test -e "$M/app/new"'
umount "$volume"

check "it is made read-only" "$cairn" mount "$D" "$at" -o remount,ro
crash
refuse "and stays so" 1 "Read-only" touch "$at/newer"
for _ in $(seq 12); do is_alone > /dev/null || crash; done
check "one that keeps crashing is given up" eval 'is_alone && grep "crashed too often" "$log"'
refuse "and its calls fail" 1 "not connected" cat "$at/app/file"
check "it is mounted by hand, without standard descriptors" timeout 30 sh -c 'exec "$@" <&- >&- 2>&-' sh "$program" "$D" "$at" -o log="$log"
check "a successor unmounts at SIGTERM" eval 'crash KILL && kill "$(server)" && wait_for 20 is_alone && ! grep " $at " /proc/self/mounts'

mount_it && exec 7< "$at/app/file"
check "a busy mount says what SIGTERM does to open files" eval 'kill "$(server)" && wait_for 20 is_alone && grep "mount.busy.*pending fsync can still succeed" "$log"'
exec 7<&-

check "it is mounted a last time" mount_it ,timeout=2s
exec 7< "$at/app/file"
"$cairn" dev kill --dir "$D" m1 > /dev/null
crash
refuse "without a cluster the successor's calls end" 1 "timed out|No route" touch "$at/below"
refuse "also those on open files" 1 "timed out|No route" python3 -c 'import os; os.pread(7, 9, 0)'
"$cairn" dev start --dir "$D" m1 > /dev/null 7<&-
check "which go on when it is back" wait_for 60 python3 -c 'import os; assert os.pread(7, 9, 0) == b"kept\n"'
exec 7<&-
check "an unmount ends all processes" eval '"$cairn" umount "$at" && wait_for 20 is_alone'
old=$(head -1 "$D/metaservers")
key=$("$cairn" client add web1 --print-key --cluster "$D")
check "it is mounted by address, with a key that no file has" env CAIRN_KEY="$key" "$program" "$old" "$at" -o log="$log"
server() { pgrep -of "^$program $old $at "; }
"$cairn" dev add-meta --dir "$D" > /dev/null
check "that metaserver is replaced" wait_for 30 "$cairn" dev remove-meta --dir "$D" m1
check "the mount follows" eval 'echo more > "$at/more" && sync "$at/more" && sleep 2'
check "and so does its successor" eval 'crash KILL && grep -x more "$at/more"'
check "the key is changed" "$cairn" key change --yes --cluster "$D"
check "a handover keeps the new key" eval '"${replace[@]}" "$at" && grep -x more "$at/more"'
check "and so does a crash" eval 'crash KILL && timeout -s KILL 20 grep -x more "$at/more" && "$cairn" umount "$at"'
check "the metadata is sound" "$cairn" fsck --cluster "$D"
