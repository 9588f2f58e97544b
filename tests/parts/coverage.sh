# The table of `coverage`. It follows all other jobs. Sourced by check.sh.
job coverage/table computes 300 "$job_names" "" tests/lib/coverage.py "$asan"
