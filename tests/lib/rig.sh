# Hosts that are networks of their own, with a switch between them, and faults on the way. Sourced behind integration.sh and `begin`.
#
#   rig_up          metaservers m1 to m3, chunkservers c1 to c4 with two replicas (REPLICAS=), and a mount at $M in the network
#                   of u1. Again: a new cluster, without the faults of the one before
#   load NAME [S]   writes, syncs and reads in the mount from now on (longest_call.py); no call shall take so many seconds (8).
#                   Until: load_end
#   cut FROM TO     what FROM sends does not arrive, and nobody is told; repair_link FROM TO
#   rate HOST RATE  both ways, 1mbit for example; rate HOST takes it off
hosts="m1 m2 m3 c1 c2 c3 c4 u1"
declare -A pid=() preload=()
if ! unshare --net true 2> /dev/null; then
    echo "ok $test_name # skipped: no network can be made"
    exit 0
fi
test_key "$work"

. "$lib/hosts.sh"
address() { case $1 in m*) echo "10.42.0.1${1#m}";; c*) echo "10.42.0.2${1#c}";; u*) echo "10.42.0.3${1#u}";; esac; }
on() { local host=$1; shift; nsenter --net="/run/netns/$(net "$host")" "$@"; }
rig_stop() {
    touch "$work/stop"
    umount "$M" 2> /dev/null || umount -l "$M" 2> /dev/null
    for host in "${!pid[@]}"; do kill -9 "${pid[$host]}" 2> /dev/null; done
    wait 2> /dev/null
    hosts_disconnect
}
rig_down() {
    local code=$?
    rig_stop
    if grep -anE "$broken" "$work"/*.log > "$work/found" 2> /dev/null; then
        head -20 "$work/found" | sed 's/^/# /'
        not_ok "no daemon met a broken invariant"
    fi
    [ $failed_steps -eq 0 ] && [ $code -eq 0 ] && { rm -rf "$work"; exit 0; }
    for host in $hosts; do echo "# --- $host"; tail -5 "$work/$host.log" 2> /dev/null | sed 's/^/# /'; done
    echo "# kept: $work"
    exit 1
}

# Frames go to a card that does not exist.
cut() { on "$1" ip neigh replace "$(address "$2")" lladdr 02:00:00:00:00:01 nud permanent dev card; }
repair_link() { on "$1" ip neigh del "$(address "$2")" dev card; }
rate() {
    local verb=replace; [ $# -eq 2 ] || verb=del
    on "$1" tc qdisc $verb dev card root ${2:+tbf rate "$2" burst 16kb latency 400ms}
    on switch tc qdisc $verb dev "v-$1" root ${2:+tbf rate "$2" burst 16kb latency 400ms}
}

metas=$(address m1):7001,$(address m2):7001,$(address m3):7001
# start HOST; preload[HOST] is what stands before its program.
start() {
    local host=$1 program=chunkserver; mkdir -p "$work/$host"
    case $host in m*) program=metaserver;; esac
    {
        echo "[node]"
        echo "data = $work/$host/data"
        case $host in
        m*) printf 'id = %s\n[net]\nlisten = %s:7001\npeers = 1=%s,2=%s,3=%s\n[cluster]\nreplicas = %s\ninitial_targets = 4\nshards = 64\n' \
            "${host#m}" "$(address "$host")" "$(address m1):7001" "$(address m2):7001" "$(address m3):7001" "${REPLICAS:-2}" ;;
        c*) printf 'name = %s\n[net]\nlisten = %s:7101\nmetaservers = %s\n' "$host" "$(address "$host")" "$metas" ;;
        esac
    } > "$work/$host.conf"
    # shellcheck disable=SC2086 # several words
    nsenter --net="/run/netns/$(net "$host")" env ${preload[$host]:-} "$build/$program/cairn-$program" --config "$work/$host.conf" >> "$work/$host.log" 2>&1 &
    pid[$host]=$!
}
tool() { on u1 timeout 20 "$cairn" "$@" --cluster "$metas"; }
leader() { tool status -o json | python3 -c 'import json, sys; print("m%d" % json.load(sys.stdin)["meta"]["leader"])'; }

rig_up() {
    trap rig_down EXIT
    [ ${#pid[@]} -eq 0 ] || rig_stop
    for host in $hosts; do rm -rf "${work:?}/$host" "$work/$host.log"; done
    hosts_connect
    for host in $hosts; do [ "$host" = u1 ] || start "$host"; done
    check "the cluster is whole" wait_for 60 tool health; [ $failed_steps -eq 0 ] || exit 1
    on u1 "$build/fuse/cairn-mount" "$metas" "$M" -o log="$work/u1.log" > "$work/mount.out" 2>&1
    check "it is mounted" grep -q " $M " /proc/mounts; [ $failed_steps -eq 0 ] || exit 1
}

calls() { cat "$work/calls" 2> /dev/null || echo 0; }
has_made() { [ "$(calls)" -ge "$1" ]; }
load() {
    loaded=$1 limit=${2:-8}
    rm -f "$work/stop" "$work/calls"
    LIMIT=$limit on u1 python3 "$lib/longest_call.py" "$M" "$work/stop" "$work/calls" > "$work/longest" 2>&1 &
    writer=$!
    check "$1: work has begun" wait_for 30 has_made 100; [ $failed_steps -eq 0 ] || exit 1
}
load_end() {
    touch "$work/stop"
    check "$loaded: no call failed or took $limit s" wait $writer
    sed 's/^/# /' "$work/longest"
}
told() { grep -q "$1" "$work"/*.log; }
