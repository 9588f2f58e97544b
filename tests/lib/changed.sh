#!/bin/sh
# changed.sh COMMIT: the files that differ from that commit, committed or not, and new ones.
cd "$(dirname "$0")/../.." && git diff --name-only --diff-filter=d "$1" && git ls-files --others --exclude-standard
