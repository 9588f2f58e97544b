#!/bin/bash
# A metaserver works with the 512 GiB of addresses that some arm64 kernels give a process, which is less than database_max.
# shellcheck source=tests/lib/integration.sh
. "$(dirname "$0")/../../lib/integration.sh"
begin t0274-small-address-space
cairn=${CAIRN_BUILD:-${CAIRN_RELEASE:-$build}}/tools/cairn # ASan needs terabytes of addresses
ulimit -v $((512 << 20))
cluster_up --meta 1 --chunk 2
check "the log names the smaller limit" grep database.limit "$D/m1/log"
echo kept > "$M/file"
check "it stops" cluster_down
rm "$D/m1/data/database.state"
cluster_up
check "and rebuilds its database" grep -x kept "$M/file"
