# Simulations of the pure rooms: some seeds under ASan, and in the longer checks more on the release build. Sourced by check.sh.
for name in raft meta chain planner leases deleg pause behind ring; do
    slice=SEEDS=${SEEDS:-25}
    [ $name != ring ] || slice=SIZES=${SIZES:-10}
    if [ "$check" = quick ]; then
        job "sim/$(subject_of sim-$name)/$name" computes 300 build/asan-tests "$asan/tests/sim/sim-$name" env "$slice" "$asan/tests/sim/sim-$name"
    else
        job "sim/$(subject_of sim-$name)/$name" computes 3000 build/release-tests "$release/tests/sim/sim-$name" "$release/tests/sim/sim-$name"
    fi
done
