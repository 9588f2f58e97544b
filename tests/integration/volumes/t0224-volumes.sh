#!/bin/bash
# cairn-csi on a real cluster, called by an independent gRPC client: volumes, snapshots, and the hazards K1 to K12.
# STEPS= selects steps of volumes.py by the beginnings of their names.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0224-volumes
[ -x "$build/csi/cairn-csi" ] && /usr/bin/python3 -c 'import grpc' || { skip "all" "needs cairn-csi and python3-grpcio"; exit 0; }
few_shards 64 --meta 3 --chunk 5
sed -i '/^\[node\]/a class = ssd' "$D"/c[45]/chunkserver.conf
cluster_up
export build work D M
# shellcheck disable=SC2086
timeout --foreground -s KILL "${LIMIT:-800}" unshare --mount --propagation private /usr/bin/python3 "$here/volumes.py" "$test_name" ${STEPS:-} || not_ok "all steps"
pkill -9 -f "$work/[a-z]*/(mnt|csi.sock)"
check "no driver or mount met a broken invariant" eval '! grep -E "$broken" "$work"/*/log'
check "the metadata is in order" timeout 60 "$cairn" fsck --cluster "$D"
