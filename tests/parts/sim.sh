# Simulations of the pure rooms: some seeds under ASan, and in the longer checks more on the release build. Sourced by check.sh.
for name in raft meta chain planner deleg ring; do
    case $check/$name in
    quick/ring | coverage/ring) slice=SIZES=${SIZES:-10} ;;
    quick/* | coverage/*) slice=SEEDS=${SEEDS:-10} ;;
    full/ring) slice=SIZES=${SIZES:-10 100} ;;
    full/*) slice=SEEDS=${SEEDS:-200} ;;
    *) slice= ;; # their own defaults
    esac
    [[ $check = @(quick|coverage) ]] && kind=asan || kind=release
    program=${!kind}/tests/sim/sim-$name
    job "sim/$(subject_of "$program")/$name" computes 3000 "build/$kind-tests" "$program" env ${slice:+"$slice"} "$program"
done

# The whole cluster in the world: storms by seed, and power cuts aimed at one of so many calls to a disk.
cluster() { # NAME BUILD SETTING...
    job "sim/storm/$1" computes 3000 "build/$2-tests" "$(unit_inputs "${!2}" tests/sim/sim-cluster)" \
        env "${@:3}" tests/world/run.sh "${!2}" tests/sim/sim-cluster
}
cluster cluster-asan asan SEED=3 SEEDS=1 LENGTH=150
[ "$check" = quick ] || cluster cluster-more-asan asan SEED=1 SEEDS=2 LENGTH=150
cluster cluster-aimed-asan asan SEED=1 SEEDS=1 AIM=50
mirror() { # NAME BUILD SETTING...: two clusters
    job "sim/storm/$1" computes 3000 "build/$2-tests" "$(unit_inputs "${!2}" tests/sim/sim-mirror)" \
        env "${@:3}" tests/world/run.sh "${!2}" tests/sim/sim-mirror
}
mirror mirror-asan asan SEED=2 LENGTH=60
case $check in
full) mirror mirror-scenes release SEED=1 SCENE=all ;;
release) mirror mirror-scenes release SEED=1 SEEDS=4 SCENE=all && mirror mirror-roles release SEED=5 SEEDS=16 SCENE=roles ;;
esac
case $check in
coverage) cluster cluster-drills asan SEED=0 ROUNDS=1 DRILL=all ;;
full) # in halves, so that no core is idle at the end. A rare seed costs ten times the usual CPU: `release` has those
    cluster cluster-1 release SEED=121 SEEDS=2 && cluster cluster-2 release SEED=123 SEEDS=2
    cluster cluster-aimed release SEED=101 SEEDS=2 AIM=5
    cluster cluster-drills release SEED=0 ROUNDS=1 DRILL=all
    cluster cluster-fill release SEED=9 SEEDS=4 FILL=1 ;;
release) # only fixed seeds, so that a red run means a regression. `soak` has the new ones
    cluster cluster-1 release SEED=101 SEEDS=30 && cluster cluster-2 release SEED=131 SEEDS=30
    cluster cluster-aimed release SEED=101 SEEDS=1 AIM=1
    cluster cluster-drills release SEED=101 ROUNDS=2 DRILL=all
    cluster cluster-fill release SEED=101 SEEDS=12 FILL=1
    cluster cluster-years release SEED=101 SEEDS=2 YEARS=5
    while read -r name setting seeds; do
        program=tests/sim/sim-$name
        [ "$setting" != - ] || setting=
        for seed in $seeds; do
            job "sim/$(subject_of "$program")/$name-failed-$seed${setting:+-${setting#*=}}" computes 3000 build/release-tests "$(unit_inputs "$release" "$program")" \
                env "SEED=$seed" SEEDS=1 $setting tests/world/run.sh "$release" "$program"
        done
    done < <(grep -v '^#' tests/sim/failed-seeds.txt) ;;
esac
