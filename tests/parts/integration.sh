# Real daemons on loopback with a real mount, each script in a network of its own. Sourced by check.sh.
#
# These are all that the quick check runs, always under ASan. `full` runs the others on the release build, `soak` under ASan.
few="t0003 t0042 t0001 t0002 t0004 t0007 t0031 t0034 t0035"
# These begin first, so that none of them is left alone at the end.
longest="t0050 t0091 t0043 t0014 t0021 t0023 t0025 t0037 t0039 t0052 t0053"

for script in $(for number in $longest $few t0; do ls tests/integration/*/"$number"*.sh; done | awk '!seen[$0]++'); do
    name=$(basename "$script" .sh)
    if [[ $few = *${name%%-*}* ]]; then
        directory=$asan needs=build/asan
    elif [ "$check" = quick ]; then
        continue
    elif [ "$check" = soak ]; then
        directory=$asan needs="build/asan-tests build/release-tests"
    else
        directory=$release needs=build/release-tests
    fi
    case $name in
    t0043-* | t0050-* | t0091-*) # they download, and have networks for what they install
        needs="build/release build/packages build/tree"
        [[ $name != t0091-* ]] || needs+=" build/last"
        [ "$check" = soak ] || job "integration/$name" waits 900 "$needs" \
            env "CAIRN_ASAN=$release" "CAIRN_LAST=${CAIRN_LAST:-$out/last}" "CAIRN_DEBS=${CAIRN_DEBS:-$out/packages}" "DEBIAN_TREE=${DEBIAN_TREE:-$out/tree}" \
            unshare --mount --propagation slave bash "$script" ;;
    t0076-*) job "integration/$name" waits 900 "$needs build/next" env "CAIRN_ASAN=$directory" "CAIRN_NEXT=${CAIRN_NEXT:-$out/next}" \
        tests/lib/own_network.sh bash "$script" ;;
    t0082-*) job "integration/$name" waits 900 "$needs build/last" env "CAIRN_ASAN=$directory" "CAIRN_LAST=${CAIRN_LAST:-$out/last}" \
        tests/lib/own_network.sh bash "$script" ;;
    *) job "integration/$name" waits 900 "$needs" env "CAIRN_ASAN=$directory" tests/lib/own_network.sh bash "$script" ;;
    esac
done
