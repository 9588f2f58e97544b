# The parsers of bytes from outside, under libFuzzer: seconds of CPU for each target. Sourced by check.sh.
# `release` always begins with the same seed, `soak` with a new one. They need a build of their own, so CAIRN_BUILD leaves them out.
if [ -n "${CAIRN_BUILD:-}" ]; then
    :
elif [ "$check" = soak ]; then
    job fuzz/all computes 36000 "" tests/fuzz/run 100
else
    job fuzz/all computes 3000 "" env "SEED=${SEED:-1}" tests/fuzz/run 1
fi
