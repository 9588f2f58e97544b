#!/bin/bash
# `cairn trace` shows who does what on a mount, only to those who may see it.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0206-diagnosis
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
exec < /dev/null
few_shards 32 --meta 1 --chunk 2
cluster_up
chmod 755 "$work" && cp "$cairn" "$work/cairn" && mkdir "$M/dir"

start_trace() { "$cairn" trace "$@" > "$work/trace" 2> "$work/trace.err" & tracer=$!; wait_for 20 grep -q tracing "$work/trace.err"; }
stop_trace() { kill "$tracer"; wait "$tracer"; rm "$work/trace.err"; }
traced() { wait_for 10 grep -qE "$1" "$work/trace"; }

start_trace "$M"
dd if=/dev/zero of="$M/dir/new" bs=4k count=1 conv=fsync status=none
stat "$M/dir/$(printf 'odd\033name')" 2> /dev/null
check "a write has its program, size and path" traced " dd +0 write +4.0 KiB  /dir/new$"
check "a failure has its reason, and names are escaped" traced 'lookup .* /dir/odd.x1bname: No such file'
refuse "one trace at a time" 7 "already running" "$cairn" trace "$M"
refuse "not for other users" 4 "only root" setpriv --reuid 1502 --regid 1502 --clear-groups "$work/cairn" trace "$M"
refuse "nor for a container with a volume" 4 "only root" unshare --pid --fork "$cairn" trace "$M/dir"
refuse "nor outside Cairn" 2 "not a Cairn mount" "$cairn" trace "$work"
stop_trace

start_trace "$M/dir" --slow 700ms -o json
stat "$M/dir/fast" 2> /dev/null
flock -o "$M/dir/new" sh -c "flock '$M/dir/new' true & sleep 2"
check "--slow shows a wait for a lock" traced '"program": ?"flock".*"operation": ?"setlkw"'
check "and no fast operation" eval '! grep fast "$work/trace"'
stop_trace
