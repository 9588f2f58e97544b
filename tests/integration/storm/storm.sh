# Runs storm.py in namespaces of its own, so that no process, mount or loop device outlives it. Sourced by the tests of this
# directory, in place of integration.sh.
if [ $$ -ne 1 ] && unshare --pid --net --fork true 2> /dev/null; then
    exec unshare --pid --net --mount --fork --kill-child=TERM --mount-proc bash "$0"
fi
. "$(dirname "$0")/../../lib/integration.sh"
. "$lib/hosts.sh"
unset CAIRN_ENCRYPT # as it is between real hosts
export CAIRN_STRAY_GRACE=10s CAIRN_INVENTORY_EVERY=20s # so that chunkservers delete during the storm
hosts="c1 c2 c3 c4 c5 u1 u2"
address() { case $1 in c*) echo "10.45.0.${1#c}";; u*) echo "10.45.0.10${1#u}";; esac; }

storm() { # NAME
    begin "$1"
    [ $$ -eq 1 ] && losetup -f > /dev/null || { echo "ok $test_name # skipped: needs namespaces and loop devices"; exit 0; }
    trap 'for disk in "$work"/c?/{system,disk}; do fsfreeze -u "$disk" 2> /dev/null; done' EXIT # or a process would never end
    trap 'exit 143' TERM INT
    mount -t tmpfs run /run && mount --bind "$work" "$work" && mount --make-shared "$work" || exit 1
    hosts_connect
    ASAN_OPTIONS=${ASAN_OPTIONS:-}:quarantine_size_mb=8 BROKEN=$broken \
        python3 "$here/storm.py" "$test_name" "$build" "$work" "$(net "")" $(for host in $hosts; do echo "$host=$(address "$host")"; done) &
    wait $! || { echo "# kept: $work"; exit 1; }
    kill -9 -1
    umount -l "$work" && rm -rf "$work"
}
