#!/bin/bash
# D2 D3 D4 D14 D16 D17 D18 D19: whole disks that are missing, empty, older, of another cluster or in two servers at once;
# an older state of the metadata; servers that come back late, or die while others change their place. x how many are hit.
#   FAULT=backup HITS=2 runs some of the cells; SEED
# A network namespace of its own.
here=$(cd "$(dirname "$0")" && pwd)
lib=$here/../../lib top=$here/../../..
export PYTHONPATH=$lib PYTHONDONTWRITEBYTECODE=1
build=${CAIRN_BUILD:-${CAIRN_ASAN:-$top/build/release}}
if [ "$(id -u)" -ne 0 ] || [ ! -e /dev/fuse ] || ! unshare --net true 2> /dev/null; then
    echo "ok t0025-target-faults # skipped: needs root, FUSE and network namespaces"
    exit 0
fi
work=$(mktemp -d "${CAIRN_TEST_DIR:-/var/tmp}/cairn-t0025-target-faults.XXXXXX")
. "$lib/key.sh"
test_key "$work"
unshare --net python3 "$here/target_faults.py" "$build" "$work"
code=$?
pkill -9 -f "$work" 2> /dev/null
umount -l "$work"/*/f? 2> /dev/null
if grep -nE 'check failed|meta\.diverged|ERROR: (Address|Leak|Undefined)|runtime error' "$work"/*/*.log "$work"/*/*.err 2> /dev/null | sed 's/^/# /' | head -20 | grep .; then
    echo "not ok t0025-target-faults: no daemon met a broken invariant"
    code=1
fi
if [ $code -eq 0 ]; then rm -rf "$work"; else echo "# kept: $work"; fi
exit $code
