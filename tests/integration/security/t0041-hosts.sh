#!/bin/bash
# P7: servers listen on addresses of the network, IPv4 and IPv6, and whoever has another key stays out.
here=$(cd "$(dirname "$0")" && pwd)
lib=$here/../../lib top=$here/../../..
export PYTHONPATH=$lib PYTHONDONTWRITEBYTECODE=1
build=${CAIRN_BUILD:-${CAIRN_ASAN:-$top/build/release}}
if [ "$(id -u)" -ne 0 ] || [ ! -e /dev/fuse ] || ! unshare --net true 2> /dev/null; then
    echo "ok t0041-hosts # skipped: needs root, FUSE and network namespaces"
    exit 0
fi
work=$(mktemp -d "${CAIRN_TEST_DIR:-/var/tmp}/cairn-t0041-hosts.XXXXXX")
. "$lib/key.sh"
test_key "$work"
unset CAIRN_ENCRYPT # as it is by itself
unshare --net bash -c 'ip link set lo up && exec python3 "$@"' - "$here/hosts.py" "$build" "$work"
code=$?
umount -l "$work/f1" 2> /dev/null
if [ $code -eq 0 ]; then rm -rf "$work"; else
    tail -n 3 "$work"/*.err "$work"/*.log | sed 's/^/# /'
    echo "# kept: $work"
fi
exit $code
