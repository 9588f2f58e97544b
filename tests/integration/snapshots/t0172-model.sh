#!/bin/bash
# F2, P3: random writes, mappings, holes, truncates, copies, clones and snapshots agree with a model. No frozen chunk changes on a disk.
#   OPERATIONS=100000 for the long form; MOUNTS=2 selects
. "$(dirname "$0")/../../lib/integration.sh"
begin t0172-model
. "$here/snapshots.sh"
start --chunk 2
mount_at "$second"
for count in ${MOUNTS:-1 2}; do step "$count of two mounts at work: all agrees with the model" model play "$count" "${OPERATIONS:-500}"; done
nothing_is_left
