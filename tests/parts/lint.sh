# Rules that a machine can check. Sourced by check.sh.
for rule in rooms pure clock size plants words hazards docs format; do job "lint/$rule" waits 300 "" "tests/lint/$rule"; done
