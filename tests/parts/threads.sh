# The unit tests of the rooms with threads, under TSan. It needs a build of its own, so CAIRN_BUILD leaves them out. Sourced by check.sh.
# shellcheck disable=SC2154 # check.sh has the variables
[ -z "${CAIRN_BUILD:-}" ] || return 0
tsan() { # PROGRAM WORD...
    local group=threads
    [ "$check" = soak ] || group=unit/$(subject_of "$1")
    job "$group/${1##*/} under TSan" waits 900 build/tsan "$out/tsan/tests/unit/$1 tests/lib/own_network.sh" \
        env CAIRN_DEFAULT_SEED=1 tests/lib/own_network.sh "$out/tsan/tests/unit/$1" "${@:2}"
}
tsan common/net/test-common-net-timed
tsan chunkserver/store/test-chunkserver-store-timed threads
tsan metaserver/test-metaserver-queries
