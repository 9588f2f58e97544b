#!/bin/bash
# F2, P3: random writes, mappings, holes, truncates, copies, clones and snapshots agree with a model. No frozen chunk changes on a disk.
#   OPERATIONS=100000 for the long form
. "$(dirname "$0")/../../lib/integration.sh"
begin t0172-model
. "$here/snapshots.sh"
start --chunk 2
mount_at "$second"
step "one mount agrees with the model" model play 1 "${OPERATIONS:-500}"
step "two mounts agree with the model" model play 2 "${OPERATIONS:-500}"
nothing_is_left
