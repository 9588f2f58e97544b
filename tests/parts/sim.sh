# Simulations of the pure rooms: some seeds under ASan, and in `full` more on the release build. Sourced by check.sh.
for name in raft meta chain planner leases deleg pause behind ring; do
    slice=SEEDS=${SEEDS:-50}
    [ $name != ring ] || slice=SIZES=${SIZES:-10}
    if [ "$check" = quick ]; then
        job "sim/$name" computes 900 build/asan-tests env "$slice" "$asan/tests/sim/sim-$name"
    else
        job "sim/$name" computes 3000 build/release-tests "$release/tests/sim/sim-$name"
    fi
done
