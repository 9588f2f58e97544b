# Other tools at zero findings. `full` has only clang-tidy, on the sources that have changed and those of changed headers; they take turns.
# Sourced by check.sh.
[ "$check" = soak ] && nodes=225000 || nodes=
[ "$check" = full ] && needs="build/release-tests build/asan-tests" || needs=build/release # a turn belongs to the programs of both
sources=$(find common client metaserver chunkserver fuse admin transfer services tools -name '*.c' | sort)
[ -z "$since" ] || sources=$(grep -xFf <(tests/lib/changed.sh "$since" | sed 's/\.h$/.c/') <<< "$sources" | shuffled)
for source in $sources; do
    [ "$check" = full ] && own_hash=$(cksum < "$source") || own_hash=
    stamp=$own_hash job "analysis/clang-tidy $source" computes 1000 "$needs" \
        "*.h *.tbl !tests/* *.clang-tidy tests/lint/clang-tidy $source $release/config.h" env NODES=$nodes tests/lint/clang-tidy "$release" "$source"
done
if [ "$check" = release ]; then
    job analysis/cppcheck computes 3000 "" "*.[ch] *.tbl !tests/* tests/lint/cppcheck" tests/lint/cppcheck
fi
