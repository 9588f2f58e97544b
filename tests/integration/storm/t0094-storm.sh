#!/bin/bash
# P1 to P6: two faults and two actions of an operator overlap, while two mounts and the tool work. A call may fail. No call lies or
# hangs, no synced byte is lost, and the cluster heals by itself. storm.py has the settings.
. "$(dirname "$0")/storm.sh"
storm t0094-storm
