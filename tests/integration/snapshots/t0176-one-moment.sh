#!/bin/bash
# F12, F13: a snapshot shows one moment of all hosts, has all that was acknowledged before it, and never changes. No writer fails.
#   SNAPSHOTS=200 CHUNK_KIB=8192 for the long form
. "$(dirname "$0")/../../lib/integration.sh"
begin t0176-one-moment
. "$here/snapshots.sh"
start --chunk 2
mount_at "$second"
step "snapshots while two hosts commit to SQLite and count in turns" moments databases "${SNAPSHOTS:-12}"
step "snapshots while cairn cp runs" moments tool_copies
step "a mapping with changed pages in 100 frozen chunks" moments mapping "${CHUNK_KIB:-8}"
check "no session has expired" eval '! grep session.expired "$D/m1/log"'
nothing_is_left
