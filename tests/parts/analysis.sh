# cppcheck and clang-tidy at zero findings. Sourced by check.sh.
[ "$check" = soak ] && nodes=225000 || nodes=
job analysis/clang-tidy computes 10000 build/release env NODES=$nodes tests/lint/clang-tidy "$release"
job analysis/cppcheck computes 3000 "" tests/lint/cppcheck
