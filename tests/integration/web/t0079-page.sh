#!/bin/bash
# The page in a real browser. It names each failure within 10 s, and stops when the failure is repaired. Names stay text. Old figures are
# marked. "Safe to power off" is shown only while it is true. The browser's console stays empty.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0079-page
export CAIRN_CLUSTER=$D CAIRN_DEV=$D CAIRN_DEV_WEB=yes
few_shards 16
mkdir "$D/c1/data" && mount -t tmpfs -o size=400m small "$D/c1/data" # a disk that can be filled at once
odd=$work/'<b>"odd'"'"
trap '"$cairn" umount --force "$odd" 2> /dev/null; umount -l "$D/c1/data"; finish' EXIT
cluster_up
"$cairn" config set down_out 10m > /dev/null
mkdir "$odd" && "$cairn" mount "$D" "$odd" -o 'name=<script>alert("name")</script>' 2> /dev/null
/usr/bin/python3 "$here/page.py" "$(grep -o 'http://.*' "$work/up.out")" "$cairn" "$D" "$odd" || not_ok "the browser"
