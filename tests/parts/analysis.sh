# clang-tidy at zero findings. `full` takes the sources that have changed and those of changed headers; they take turns. `soak` takes all,
# and in its part `deep` follows longer paths. Sourced by check.sh.
[ "$check" = full ] && needs="build/release-tests build/asan-tests" || needs=build/release # a turn belongs to the programs of both
sources=$(find common client metaserver chunkserver fuse admin transfer services tools -name '*.c' | sort)
[ -z "$since" ] || sources=$(grep -xFf <(tests/lib/changed.sh "$since" | sed 's/\.h$/.c/') <<< "$sources" | shuffled)
tidy() { # PART SOURCE SETTING...
    job "$1/clang-tidy $2" computes 1000 "$needs" "*.h *.tbl !tests/* *.clang-tidy tests/lint/clang-tidy $2 $release/config.h" \
        env "${@:3}" tests/lint/clang-tidy "$release" "$2"
}
for source in $sources; do
    [ "$check" = full ] && own_hash=$(cksum < "$source") || own_hash=
    stamp=$own_hash tidy analysis "$source"
    [ "$check" != soak ] || tidy deep "$source" NODES=225000
done
