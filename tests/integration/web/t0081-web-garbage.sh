#!/bin/bash
# P6: garbage, slow senders and readers that do not read, on the port of `cairn web` for LENGTH seconds. Its memory and its descriptors
# stay bounded, its log stays short, and the page loads all the time.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0081-web-garbage
export CAIRN_DEV_WEB=yes
few_shards 16 --meta 1 --chunk 2
cluster_up
python3 "$here/web_garbage.py" "$(grep -o 'http://.*' "$work/up.out")" "$(cat "$D/web/pid")" "${LENGTH:-8}" > "$work/out" 2>&1
code=$?
sed 's/^/# /' "$work/out"
check "it is bounded, and serves" test $code = 0
check "its log is short" test "$(wc -l < "$D/web/log")" -lt 20
