# Bugs planted in the release build. In `full` the first test of each must see it, in `soak` all others. Sourced by check.sh.
# Whole clusters take longest, and begin first.
while read -r name test; do
    [[ $name = *:1 ]] && belongs=full || belongs=soak
    [ "$check" != $belongs ] || job "plants/$name" "$(lane_of "${test%% *}")" 1500 build/release-tests tests/plants/run "$release" "$name"
done < <(tests/plants/run --list | sort -s -k2.1,2.7)
