# Real daemons with real mounts, each script in a network of its own. Sourced by check.sh.
#
# These are all that the quick check runs, always under ASan. The others run on the release build, and in `soak` under ASan.
few="t0003 t0042 t0001 t0002 t0004 t0007 t0031 t0034 t0035"
# These begin first, so that none of them is left alone at the end.
longest="t0145 t0144 t0094 t0050 t0091 t0043 t0093 t0014 t0021 t0023 t0025 t0037 t0039 t0052 t0053 t0173 t0179"

for script in $(for number in $longest $few t0; do ls tests/integration/*/"$number"*.sh; done | awk '!seen[$0]++'); do
    name=$(basename "$script" .sh) subject=$(subject_of "$script")
    if [[ $few = *${name%%-*}* ]]; then
        directory=$asan needs=build/asan
    elif [ "$check" = quick ] || [ "$check/$subject" = full/packages ]; then
        continue
    elif [ "$check/$name" = soak/t0101-database-flips ]; then
        continue # LMDB reads past a damaged page, and ASan ends it; the long form has the release build
    elif [ "$check" = soak ] || [ "$name" = t0125-hostile ]; then
        directory=$asan needs="build/asan-tests build/release-tests"
    else
        directory=$release needs=build/release-tests
    fi
    limit=900 settings=() isolate=(tests/lib/own_network.sh)
    case $name in
    t0043-* | t0050-* | t0091-* | t0093-* | t014[1-8]-* | t0150-*) # they download, and have networks for what they install
        [ "$check" != soak ] || continue
        needs="build/release build/packages build/tree" isolate=(unshare --mount --propagation slave)
        settings=("CAIRN_DEBS=${CAIRN_DEBS:-$out/packages}" "DEBIAN_TREE=${DEBIAN_TREE:-$out/tree}") ;;&
    t0082-* | t0091-*) needs+=" build/last" settings+=("CAIRN_LAST=${CAIRN_LAST:-$out/last}") ;;
    t0076-*) needs+=" build/next" settings=("CAIRN_NEXT=${CAIRN_NEXT:-$out/next}") ;;
    t0093-*) needs=build/tree limit=3000 ;;
    t014[1-5]-*) needs="build/release build/tree" limit=6000 ;;
    t0146-*) limit=1800 ;;
    esac
    job "integration/$subject/$name" waits $limit "$needs" env "CAIRN_ASAN=$directory" "${settings[@]}" "${isolate[@]}" bash "$script"
done
