# Whole clusters in the world: storms by seed, drills, scenes, and power cuts aimed at one of so many calls to a disk. All seeds are fixed,
# so that a failure means a regression; soak.sh has the new ones. Sourced by check.sh.
# shellcheck disable=SC2154 # check.sh has the variables
[ "$check" = soak ] && group=storms || group=sim/storm
play() { # PROGRAM-NAME BUILD SETTING...
    local program=tests/sim/sim-${1%%-*}
    job "$group/$1" computes 3000 "build/$2-tests" "$(unit_inputs "${!2}" "$program")" env "${@:3}" tests/world/run.sh "${!2}" "$program"
}
if [ "$check" = soak ]; then
    play cluster-1 release SEED=101 SEEDS=30
    play cluster-2 release SEED=131 SEEDS=30
    play cluster-drills release SEED=101 ROUNDS=2 DRILL=all
    play mirror-scenes release SEED=1 SEEDS=4 SCENE=all
    play cluster-aimed release SEED=101 SEEDS=1 AIM=1
    play cluster-fill release SEED=101 SEEDS=12 FILL=1
    play cluster-years release SEED=101 SEEDS=2 YEARS=5
    play mirror-roles release SEED=5 SEEDS=16 SCENE=roles
else
    play cluster-asan asan SEED=3 SEEDS=1 LENGTH=150
    play cluster-aimed-asan asan SEED=1 SEEDS=1 AIM=50
    play mirror-asan asan SEED=2 LENGTH=60
fi
[[ $check = @(quick|release) ]] || play cluster-more-asan asan SEED=1 SEEDS=2 LENGTH=150
case $check in
coverage) play cluster-drills asan SEED=0 ROUNDS=1 DRILL=all ;;
full) # in halves, so that no core is idle at the end. A rare seed costs ten times the usual CPU: `soak` has those
    play mirror-scenes release SEED=1 SCENE=all
    play cluster-1 release SEED=121 SEEDS=2
    play cluster-2 release SEED=123 SEEDS=2
    play cluster-aimed release SEED=101 SEEDS=2 AIM=5
    play cluster-drills release SEED=0 ROUNDS=1 DRILL=all
    play cluster-fill release SEED=9 SEEDS=4 FILL=1 ;;
esac
