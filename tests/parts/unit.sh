# Unit tests of every room under ASan and UBSan. The longer checks add the rooms with threads under TSan. Sourced by check.sh.
# Exhaustive and random tests do this share of their work: see tap_scaled in tests/lib/tap.h.
declare -A percents=([quick]=10 [full]=30)
unit() { # PROGRAM SUFFIX LANE COMMAND...
    job "unit/$(subject_of "$1")/${1##*/}$2" "$3" 900 build/asan-tests "$(unit_inputs "$asan" "$1")" \
        env "TEST_PERCENT=${TEST_PERCENT:-${percents[$check]:-100}}" "${@:4}" "$asan/$1"
}
# The programs that mostly wait for servers begin first, each as so many processes.
declare -A processes=([test-chunkserver]=4 [test-metaserver]=7)
programs=$(grep -r --include=local.mk '^check_PROGRAMS' tests/unit | sed -n 's|local.mk:.*%D%/\(test-[a-z-]*\).*|\1|p' | sort)
waiting=(env "CAIRN_METASERVER=$asan/metaserver/cairn-metaserver" tests/lib/own_network.sh)
for program in $programs; do
    count=${processes[${program##*/}]:-0}
    for k in $(seq "$count"); do unit "$program" " $k/$count" waits "${waiting[@]}" env "PART=$k/$count"; done
done
for program in $programs; do
    [ -n "${processes[${program##*/}]:-}" ] || unit "$program" "" "$(lane_of "$program")" "${waiting[@]}"
done
if [ "$check" != quick ] && [ -z "${CAIRN_BUILD:-}" ]; then
    tsan() {
        job "unit/$(subject_of "$1")/${1##*/} under TSan" waits 900 build/tsan "$out/tsan/tests/unit/$1 tests/lib/own_network.sh" \
            tests/lib/own_network.sh "$out/tsan/tests/unit/$1" "${@:2}"
    }
    tsan common/net/test-common-net
    tsan chunkserver/store/test-chunkserver-store threads
    tsan metaserver/test-metaserver-queries
fi
