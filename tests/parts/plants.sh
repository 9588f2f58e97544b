# Bugs planted in the release build. In `release` the first test of each must see it, in `soak` all others.
# `full` takes those whose source or test has changed, and a tenth of the rest. Whole clusters take longest, and begin first.
# Sourced by check.sh.
while read -r name program _; do
    [[ $name = *:1 ]] && is_first=true || is_first=false
    if [ "$check" = soak ]; then ! $is_first; else $is_first; fi || continue
    job "plants/$(subject_of "$program")/$name" "$(lane_of "$program")" 1500 build/release-tests tests/plants/run "$release" "$name"
done < <(tests/plants/run --list $since | sort -s -k2.1,2.7)
