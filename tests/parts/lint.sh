# Rules that a machine can check, and the test of the runner. Sourced by check.sh.
for rule in rooms exits pure clock size format levels names; do
    job "lint/$rule" computes 300 "" "* !*.md !tests/integration/*.sh !tests/integration/*.py" "tests/lint/$rule"
done
for rule in plants words hazards docs excuses; do job "lint/$rule" computes 300 "" "*" "tests/lint/$rule"; done
job lint/clang-tidy computes 900 build/asan "* $asan/config.h" tests/lint/new-files clang-tidy "$asan"
for linter in shellcheck ruff mypy; do
    job "lint/$linter" computes 300 build/linters "*" env "CAIRN_LINTERS=$out/linters" tests/lint/new-files $linter
done
job lint/generated computes 300 build/asan "* $asan/tools/cairn" docs/generate.py "$asan/tools/cairn" --check
job lint/pool waits 300 "" "tests/lib/pool*" tests/lib/pool_test.py
