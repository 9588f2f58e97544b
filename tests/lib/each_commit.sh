#!/bin/bash
# Builds each commit that follows BASE, with all its programs:  each_commit.sh DIRECTORY BASE
# It works in a clone in DIRECTORY, which remembers the trees that have been built.
set -eu
top=$(cd "$(dirname "$0")/../.." && pwd)
directory=$1 base=$2
commits=$(git -C "$top" rev-list --reverse "$base..HEAD")
[ -d "$directory/.git" ] || git clone -q --shared --no-checkout "$top" "$directory"
cd "$directory"
mkdir -p build && touch build/built
for commit in $commits; do
    tree=$(git rev-parse "$commit^{tree}") name=$(git log -1 --format='%h %s' "$commit")
    grep -qx "$tree" build/built && continue
    git checkout -q --detach "$commit"
    if ! { { [ -x configure ] || ./autogen.sh; } && tests/lib/build.sh build/all check-programs --enable-werror CFLAGS="-Og -g0"; } > build/log 2>&1; then
        tail -20 build/log | sed 's/^/# /'
        echo "not ok commits: $name does not build"
        exit 1
    fi
    echo "$tree" >> build/built
done
echo "ok commits: each of $(wc -w <<< "$commits") builds"
