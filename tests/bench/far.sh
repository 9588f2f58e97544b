# Distance between the mount of tests/lib/rig.sh and its cluster. Sourced; $bench is this directory.
# far MS: the card of u1 is on a bridge of its own, with a long wire to the others.
far() {
    [ -z "${pid[wire]:-}" ] || { kill "${pid[wire]}"; wait "${pid[wire]}"; unset 'pid[wire]'; }
    [ "$1" = 0 ] && { on switch ip link set v-u1 master bridge; return; }
    on switch ip link show far > /dev/null 2>&1 || on switch ip link add far up type bridge forward_delay 0
    nsenter --net="/run/netns/$(net switch)" "$bench/long_wire.py" bridge far "$1" &
    pid[wire]=$!
    on switch ip link set v-u1 master far
}
