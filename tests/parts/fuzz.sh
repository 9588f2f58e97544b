# The parsers of bytes from outside, under libFuzzer: seconds of CPU for each target. Sourced by check.sh.
# `release` always begins with the same seed, `soak` with a new one. They need a build of their own, so CAIRN_BUILD leaves them out.
inputs="* !*.md !tests/* tests/fuzz/* tests/lib/*.[ch] tests/lib/build.sh tests/unit/*.[ch] *.mk"
if [ -n "${CAIRN_BUILD:-}" ]; then
    :
elif [ "$check" = soak ]; then
    job fuzz/all builds 36000 "" "$inputs" tests/fuzz/run 100
else
    job fuzz/all builds 3000 "" "$inputs" env "SEED=${SEED:-1}" tests/fuzz/run 1
fi
