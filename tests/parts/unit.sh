# Unit tests of every room under ASan and UBSan. Sourced by check.sh.
# Exhaustive and random tests do this share of their work: see tap_scaled in tests/lib/tap.h.
declare -A percents=([quick]=10 [coverage]=10 [full]=30)
# These take seconds each to reach a fixed limit, so they have no smaller form. The quick check leaves them to the others.
slow=(-private_depth_is_bounded -the_way_up_is_bounded -a_dump_passes_the_trash_in_pieces -prefixes_come_back
    -a_shard_is_emptied -none_is_missed_while_it_changes -older_copy_is_not_taken
    -close_during_cooling -close_during_an_adoption -stubborn -no_client_stops_a_schedule)
[ "$check" = quick ] || slow=()
unit() { # PROGRAM COMMAND...
    job "unit/$(subject_of "$1")/${1##*/}" "$(queue_of "$1")" 900 build/asan-tests "$(unit_inputs "$asan" "$1")" \
        env "TEST_PERCENT=${TEST_PERCENT:-${percents[$check]:-100}}" "${@:2}" "${slow[@]}"
}
programs=$(grep -rE --include=local.mk '^(check_PROGRAMS|IN_WORLD) ' tests/unit | sed -n 's|local.mk:.*%D%/\(test-[a-z-]*\).*|\1|p' | sort)
# The longest programs begin first, so that none is left alone at the end.
longest='/test-(chunkserver|metaserver)(-fs|-store|-cluster)?$'
for program in $(grep -E "$longest" <<< "$programs") $(grep -vE "$longest" <<< "$programs"); do
    suites=() # all. But the world runs most of those of the network, and TSan all of them on real sockets
    [[ $program != */test-common-net-timed ]] || suites=(net/loop net/work net/sock net/service net/key net/abort)
    if is_in_world "$program"; then
        unit "$program" tests/world/run.sh "$asan" "$program"
    else
        unit "$program" tests/lib/own_network.sh "$asan/$program" "${suites[@]}"
    fi
done
