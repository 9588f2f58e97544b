# A rolling restart of a dev cluster with three servers of each kind, by the tool of one release or another. Sourced after `begin`.
# $second is a place for another mount. SEED= of the order.
RANDOM=${SEED:=$RANDOM}
echo "# SEED=$SEED"
second=$work/second
mkdir "$second"
trap 'code=$?; touch "$work/stop"; "$cairn" umount --force "$second" > /dev/null 2>&1; (exit $code); finish' EXIT

pid_of() { "$cairn" dev status --dir "$D" -o json | python3 -c "
import json, sys
print(*[p['pid'] for p in json.load(sys.stdin) if p['name'] == '$1' and p['pid']])"; }
is_stopped() { [ -z "$(pid_of "$1")" ]; }
stop() { kill "$(pid_of "$1")" && wait_for 60 is_stopped "$1"; }
is_whole() { all_copies && "$cairn" upgrade --cluster "$D" | grep -q 'servers' && ! "$cairn" upgrade --cluster "$D" | grep -E '\b[mc][0-9] \(does not (answer|respond)'; }
restart() { stop "$2" && "$1" dev start --dir "$D" "$2" && wait_for 60 is_whole; } # TOOL NAME
roll() { # TOOL NAME...
    local tool=$1 names=("${@:2}") at
    while [ ${#names[@]} -gt 0 ]; do
        at=$((RANDOM % ${#names[@]}))
        restart "$tool" "${names[at]}" || { echo "at ${names[at]}"; return 1; }
        names=("${names[@]:0:at}" "${names[@]:at+1}")
    done
}
says() { "${@:2}" --cluster "$D" | grep -E "$1"; } # PATTERN COMMAND...
servers=(m1 m2 m3 c1 c2 c3)
