# Bugs planted in the release build. `soak` tries each plant with each of its tests. `full` tries the first test of those whose entry
# or test has changed, and they take turns.
# Sourced by check.sh.
plants=$(tests/plants/run --list $since) || return
if [ "$check" = full ]; then
    order=shuffled needs="build/release-tests build/asan-tests" # a turn belongs to the programs of both
else
    order="sort -s -k4.1,4.8" needs=build/release-tests # whole clusters take longest, and begin first
fi
while read -r name entry_hash sources program _; do
    [[ $check = soak || $name = *:1 ]] || continue
    queue=$(queue_of "$program") inputs=tests/plants/run
    [ "$check" = full ] || inputs="$(inputs_of "$release" "$program") $inputs ${sources//,/ } *.h *.tbl *.mk $release/Makefile"
    [ "$queue" = computes ] && wait_s=inf || wait_s=
    [ "$check" = full ] && own_hash=$entry_hash || own_hash=
    stamp=$own_hash job "plants/$(subject_of "$program")/$name" "$queue" 1500 "$needs" "$inputs" \
        env "ENTRY_HASH=$entry_hash" "WAIT_S=$wait_s" tests/plants/run "$release" "$name"
done < <(grep . <<< "$plants" | $order)
