# Simulations of the pure rooms: some seeds under ASan, and in the longer checks more on the release build. Sourced by check.sh.
for name in raft meta chain planner deleg ring; do
    slice=SEEDS=${SEEDS:-25}
    [ $name != ring ] || slice=SIZES=${SIZES:-10}
    if [ "$check" = quick ]; then
        job "sim/$(subject_of sim-$name)/$name" computes 300 build/asan-tests "$asan/tests/sim/sim-$name" env "$slice" "$asan/tests/sim/sim-$name"
    else
        job "sim/$(subject_of sim-$name)/$name" computes 3000 build/release-tests "$release/tests/sim/sim-$name" "$release/tests/sim/sim-$name"
    fi
done

# The whole cluster in the world: storms by seed, and power cuts aimed at one of so many calls to a disk.
cluster() { # NAME BUILD SETTING...
    job "sim/storm/$1" computes 3000 "build/$2-tests" "$(unit_inputs "${!2}" tests/sim/sim-cluster)" \
        env "${@:3}" tests/world/run.sh "${!2}" tests/sim/sim-cluster
}
cluster cluster-asan asan SEED=1 SEEDS=3 LENGTH=150
cluster cluster-aimed-asan asan SEED=1 SEEDS=1 AIM=50
case $check in
full) # in halves, so that no core is idle at the end. A rare seed costs ten times the usual CPU: `release` has those
    cluster cluster-1 release SEED=121 SEEDS=4 && cluster cluster-2 release SEED=127 SEEDS=4
    cluster cluster-aimed release SEED=101 SEEDS=3 AIM=5
    cluster cluster-drills release SEED=0 ROUNDS=1 DRILL=all
    cluster cluster-fill release SEED=9 SEEDS=4 FILL=1 ;;
release) # half of the seeds are fixed, and half follow the commit
    for half in fixed:101 "new:$first_seed"; do
        cluster "cluster-${half%:*}" release "SEED=${half#*:}" SEEDS=30
        cluster "cluster-aimed-${half%:*}" release "SEED=${half#*:}" SEEDS=2 AIM=1
        cluster "cluster-drills-${half%:*}" release "SEED=${half#*:}" ROUNDS=2 DRILL=all
        cluster "cluster-fill-${half%:*}" release "SEED=${half#*:}" SEEDS=12 FILL=1
    done ;;
esac
