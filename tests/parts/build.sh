# The builds, in the order in which tests wait for them. Only those run that a chosen test needs. Sourced by check.sh.
# They have no inputs, so they always run: make knows what has changed.
build() { job "build/$1" builds 3000 "$2" "" tests/lib/build.sh "${@:3}"; }

# For the builds that do not use build.sh. The directory is named, because debhelper changes HOME.
cached=(env "PATH=/usr/lib/ccache:$PATH" "CCACHE_DIR=$(ccache -k cache_dir)")

job build/linters waits 900 "" "" tests/lib/install_linters.sh "$out/linters"
# -g1 and -Og compile faster than -g and -O1, and stack traces still name file and line.
# char is unsigned on arm64. With the same under ASan, each check meets both kinds, and not only `ports`.
build release "" "$release" all --enable-werror CFLAGS="-O2 -g1"
if [ "$check" = coverage ]; then
    build asan "" "$asan" all --enable-werror --enable-coverage CFLAGS=-O0
else
    build asan "" "$asan" all --enable-werror --enable-sanitize=address,undefined CFLAGS="-Og -g1 -funsigned-char"
fi
build release-tests build/release "$release" check-programs
build asan-tests build/asan "$asan" check-programs
[[ $check != @(full|release) ]] || job link/others builds 3000 "build/release-tests build/asan-tests" "" tests/lib/build.sh "$release" other-programs
[ -n "${CAIRN_DEBS:-}" ] || job build/packages builds 3000 "" "" "${cached[@]}" tests/lib/debian_once.sh packages "$out/packages"
[ -n "${DEBIAN_TREE:-}" ] || job build/tree waits 900 "" "" tests/lib/debian_once.sh tree "$out/tree"
[ -n "${CAIRN_NEXT:-}" ] || job build/next builds 3000 "" "" "${cached[@]}" tests/lib/next_release.py "$out/next"
[ -n "${CAIRN_LAST:-}" ] || job build/last builds 3000 "" "" "${cached[@]}" tests/lib/last_release.sh "$out/last"
build tsan "" "$out/tsan" "tests/unit/common/net/test-common-net-timed tests/unit/chunkserver/store/test-chunkserver-store-timed tests/unit/metaserver/test-metaserver-queries" \
    --enable-werror --enable-sanitize=thread CFLAGS="-Og -g1"
build tsan-programs build/tsan "$out/tsan" "metaserver/cairn-metaserver chunkserver/cairn-chunkserver fuse/cairn-mount tools/cairn"
