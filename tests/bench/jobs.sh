#!/bin/bash
# Databases, walks, bulk copies and drains, each beside the local disk. Prints figures, and fails only if a job does.
#   tests/bench/jobs.sh BUILD [sqlite find git tar cp_tree cp_large overwrite create drain drain_small]
#   NAMES=100000 (find, git)  TREE=/usr/include  LARGE_MIB=2048  DRAIN_MIB=2048  DRAIN_FILES=80000  HOSTS=8  RT=3 (seconds)
# Each job gets a new cluster below TMPDIR (/var/tmp). Needs root, git, ss, 20 GB, and a machine that does nothing else.
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../lib/own_network.sh" python3 -B "$here/jobs.py" "$@"
