#!/bin/bash
# B1, B6 to B11, between hosts: each cut breaks the direct route between two of them, while each reaches all others. No call takes longer
# than 8 s, none fails, what is read is right, and nobody is taken for dead. Then the route is repaired, and taken again.
# L20, L90: at last the mount is cut off from all hosts, and loses its session. It keeps its writes (cut_off.py).
. "$(dirname "$0")/../../lib/integration.sh"
begin t0042-broken-paths
. "$lib/rig.sh"
rig_up

health=
# fault NAME PATTERN FROM TO...: these ways, until a log says PATTERN and the work has gone on for a while; then repaired.
# health=TEXT: what cairn health says
fault() {
    local name=$1 pattern=$2 i; shift 2
    for log in "$work"/*.log; do : > "$log"; done
    for ((i = 1; i < $#; i += 2)); do cut "${@:i:2}"; done
    check "$name: another server carries it" wait_for 30 told "$pattern"
    check "$name: the work goes on" wait_for 30 has_made $(($(calls) + 500))
    check "$name: nobody is taken for dead" bash -c "! grep -hE 'target.offline|slots.replace' '$work'/m?.log"
    [ -z "$health" ] || check "$name: health names it" wait_for 20 eval "tool health | grep 'BROKEN_PATH  $health'"
    for ((i = 1; i < $#; i += 2)); do repair_link "${@:i:2}"; done
}
load "all cuts"
first=$(leader)
fault "client and leader" "server.relayed address=$(address "$first"):" u1 "$first" "$first" u1
health="10.42.0.31 cannot reach c1" fault "client and chunkserver" "server.relayed address=$(address c1):" u1 c1 c1 u1
health="c[23] cannot reach c[23]" fault "two chunkservers" "peer.relayed .*address=10.42.0.2[23]:" c2 c3 c3 c2
fault "one way only" "server.relayed address=$(address c4):" c4 u1
check "the direct way is taken again" wait_for 60 told "server.direct address=$(address c4):"
load_end

other=$work/other
mkdir "$other"
check "another host mounts" on c1 "$build/fuse/cairn-mount" "$metas" "$other" -o log="$work/other.log"
cut_off() { timeout 200 python3 "$here/cut_off.py" "$M" "$other" "$1" ip -n "$(net switch)" link set v-u1; }
check "cut off while the other host reads a file: all files keep their writes" cut_off reads
check "cut off while the other host changes a file: only that file fails" cut_off changes
check "each time the session was lost" test "$(grep -c session.lost "$work/u1.log")" = 2
umount "$other" || umount -l "$other"
