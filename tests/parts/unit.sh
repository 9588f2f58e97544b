# Unit tests of every room under ASan and UBSan. The longer checks add the rooms with threads under TSan. Sourced by check.sh.
# A job that only computes gets the time that the clusters leave, which may be a seventh of a core.
declare -A unit_limits=([waits]=900 [computes]=3000)
unit() { job "unit/$(subject_of "$1")/${1##*/}$2" "$3" "${unit_limits[$3]}" build/asan-tests "${@:4}" "$asan/$1"; }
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
    tsan() { job "unit/$(subject_of "$1")/${1##*/} under TSan" waits 900 build/tsan tests/lib/own_network.sh "$out/tsan/tests/unit/$1" "${@:2}"; }
    tsan common/net/test-common-net
    tsan chunkserver/store/test-chunkserver-store threads
    tsan metaserver/test-metaserver-queries
fi
