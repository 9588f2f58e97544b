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
