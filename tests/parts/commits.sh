# Each commit that is not yet in the upstream branch, or in BASE=, must build. Sourced by check.sh.
job commits/all builds 36000 "" "" tests/lib/each_commit.sh "$out/commits" "${BASE:-@{upstream\}}"
