#!/bin/bash
# D1 D2 D4 D12 D13 D14 D15 D18 D19, P1 P2 P3 P5 P6: the storm with three replicas, and one short fault of a server at a time, while
# servers are drained. No call fails.
. "$(dirname "$0")/storm.sh"
GENTLE=1 REPLICAS=3 LENGTH=${LENGTH:-30} storm t0024-one-fault
