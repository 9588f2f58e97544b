# One-line changes, drawn by SEED, that the tests must catch (docs/internals/testing.md#mutants). Sourced by check.sh.
job build/mutants installs 7200 build/release-tests "" tests/mutants/run --prepare "$release" "$out/mutants"
draw=$(tests/mutants/run --list) || return
while read -r id subject _; do
    job "mutants/$subject/$id" computes 3000 build/mutants "tests/mutants/* $(programs_of "$out/mutants") $out/mutants/tests" \
        tests/mutants/run "$out/mutants" "$id"
done <<< "$draw"
