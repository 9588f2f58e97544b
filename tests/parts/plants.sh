# Bugs planted in the release build. In `release` the first test of each must see it, in `soak` all others.
# `full` takes a plant only when its entry or its test has changed. Whole clusters take longest, and begin first.
# Sourced by check.sh.
plants=$(tests/plants/run --list $since) || return
while read -r name entry_hash sources program _; do
    [[ $name = *:1 ]] && is_first=true || is_first=false
    if [ "$check" = soak ]; then ! $is_first; else $is_first; fi || continue
    lane=$(lane_of "$program") inputs=tests/plants/run
    [ "$check" = full ] || inputs="$(inputs_of "$release" "$program") $inputs ${sources//,/ } *.h *.tbl *.mk $release/Makefile"
    [ "$lane" = computes ] && wait_s=inf || wait_s=
    job "plants/$(subject_of "$program")/$name" "$lane" 1500 build/release-tests "$inputs" \
        env "ENTRY_HASH=$entry_hash" "WAIT_S=$wait_s" tests/plants/run "$release" "$name"
done < <(grep . <<< "$plants" | sort -s -k4.1,4.8)
