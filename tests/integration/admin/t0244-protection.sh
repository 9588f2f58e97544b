#!/bin/bash
# Each cell of `cairn protection` is true: differently protected directories are compared with what snapshots, a standby and a
# backup really hold, with what their quotas refuse, and with what can be read after servers were killed.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0244-protection
export CAIRN_CLUSTER=$D CAIRN_DEV=$D CAIRN_DEV_WEB=no
exec < /dev/null
standby=$work/standby
trap 'code=$?; "$cairn" dev down --dir "$standby" > /dev/null 2>&1; (exit $code); finish' EXIT
few_shards 16 --chunk 3
cluster_up
mkdir "$work/received"
"$cairn" dev up --dir "$standby" --mount "$work/received" --meta 1 --chunk 1 --replicas 1 > "$work/standby.out" 2>&1 || not_ok "the standby starts"
"$cairn" config set down_out 10m > /dev/null
python3 "$here/protection.py" "$cairn" "$M" "$standby" "$work" || not_ok "the cells"
