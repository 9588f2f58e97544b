# Other tools at zero findings. `full` has only clang-tidy, on the files that have changed. Sourced by check.sh.
[ "$check" = soak ] && nodes=225000 || nodes=
job analysis/clang-tidy computes 10000 build/release env NODES=$nodes tests/lint/clang-tidy "$release" $since
if [ "$check" = release ]; then
    job analysis/cppcheck computes 3000 "" tests/lint/cppcheck
fi
