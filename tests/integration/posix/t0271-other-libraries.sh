#!/bin/bash
# The mount works with the default build of libfuse 3.18.3. A program that cannot serve, because of its library or its options,
# leaves no dead mount, and does not end a running one.
# shellcheck source=tests/lib/integration.sh
. "$(dirname "$0")/../../lib/integration.sh"
begin t0271-other-libraries
cluster_up --meta 1 --chunk 1 --replicas 1
at=$work/second log=$work/second.log program=$work/cairn-mount real=$build/fuse/cairn-mount
mkdir "$at"
leave() { local code=$?; umount -l "$at" 2> /dev/null; return $code; }
trap 'leave; finish' EXIT
ulimit -c 0
echo kept > "$M/file"

install_it() { cat > "$program.new" && chmod +x "$program.new" && mv "$program.new" "$program"; } # from standard input
# install_with NAME SOURCE: the installed program gets these functions in place of those of its libraries.
install_with() {
    cc -w -shared -fPIC -x c -o "$work/$1.so" - <<< "$2" &&
        printf '#!/bin/sh\nASAN_OPTIONS=verify_asan_link_order=0 LD_PRELOAD=%s exec %s "$@"\n' "$work/$1.so" "$real" | install_it
}
serves() { echo "$1" > "$at/$1" && timeout 20 grep -x "$1" "$M/$1" && grep -x kept "$at/file"; } # WORD
is_not_mounted() { ! grep " $at " /proc/self/mounts; }
crashing='void abort(void); void fuse_session_process_buf(void) { abort(); }'
current='int fuse_session_custom_io(void) { return -95; } int fuse_session_custom_io_317(void) { return -95; }' # ENOTSUP

install_with crashing "$crashing"
refuse "a start crashes after the kernel has mounted" 1 "exited before it was ready" "$program" "$D" "$at"
check "it leaves no dead mount" is_not_mounted

install_it < "$real"
check "a mount" "$program" "$D" "$at" -o "log=$log,live_inodes"
install_with crashing "$crashing"
refuse "the trial meets a library that crashes" 1 "failed its test run" "$real" --replace "$at"
install_with refusing 'int fuse_session_mount(void) { return -1; }'
refuse "and one that takes no open connection" 1 "failed its test run" "$real" --replace "$at"
sed s/live_inodes/gone_option/g "$real" | install_it
refuse "and an option that the program no longer has" 1 "failed its test run" "$real" --replace "$at"
check "the log names that option" grep "cannot take over.*live_inodes" "$log"
check "the first process still serves" serves first
refuse "and has never crashed" 1 '^0$' grep -c mount.crashed "$log"

install_with current "$current"
check "libfuse 3.18.3 takes over" "$real" --replace "$at"
check "and serves" serves second

install_it <<< $'#!/bin/sh\n[ "$1" = --can-follow ] || kill -ABRT $$'
refuse "a program passes its trial, and then always crashes" 1 "died during the replacement" "$real" --replace "$at"
check "the old one comes back" serves third
check "it is unmounted" "$cairn" umount "$at"

install_with current "$current"
check "libfuse 3.18.3 mounts" "$program" "$D" "$at"
check "and serves again" serves fourth

# Without its saved figures, a new leader does not know the free space until a chunkserver reports.
{ sync "$at/fourth" && "$cairn" dev kill --dir "$D" c1 m1 && rm -f "$D/m1/data/disks.figures" && "$cairn" dev start --dir "$D" m1; } > /dev/null
check "a new leader, and no chunkserver" wait_for 30 mkdir "$at/later"
check "the trial needs none" timeout 20 "$real" --replace "$at"
"$cairn" dev start --dir "$D" c1 > /dev/null
