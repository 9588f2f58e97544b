# Real daemons with real mounts, each script in a network of its own. Sourced by check.sh.
#
# All that the quick check runs.
quick="t0001 t0004 t0034"
# What `full` always adds: a minute of the storm, a power cut, a hard disk, short forms of posix and sharing, and the site. The others
# take turns.
full="t0094 t0200 t0005 t0035 t0040 t0031 t0049 t0202"
# Other systems, compilers and programs: only `ports` runs these.
ports="t0141 t0142 t0143 t0144 t0145 t0146 t0147 t0148 t0212 t0220 t0221 t0222 t0223 t0225 t0273"
# Only `soak` runs these, or a check that names them.
long="t0173"
# These run under ASan. The others run on the release build, and in `soak` under ASan, except for those of packages.
sanitized="$quick t0002 t0003 t0007 t0031 t0035 t0042 t0125"
# These run under TSan, whose build costs too much for any check but `soak`, unless that names them.
threaded="t0260"
# These begin first, so that none of them is left alone at the end.
longest="t0145 t0144 t0093 t0204 t0237 t0149 t0050 t0091 t0239"
times=$(grep ' integration/' tests/parts/release-times.txt | grep -v /packages/ | sed 's|integration/.*/||; s/-.*//') # wall, CPU, number
longest+=" t0262 t0261 t0263 $(sort -rn <<< "$times" | awk '{ print $3 }')"
# The scripts that leave the processors most idle get a queue of their own, and its share of the time: see pool_job.py.
sleepy=$(awk '{ print $2 / ($1 + 0.1), $0 }' <<< "$times" | sort -g |
    awk '{ before[$4] = all; all += $2 } END { for (number in before) if (before[number] < 0.25 * all) print number }')

# The code that the scripts of a subject test most.
declare -A code_of=(
    [admin]="tools/cmd admin/requests tools/host admin/check metaserver/backup metaserver/cluster metaserver/jobs metaserver/fs/restore"
    [copy]="transfer client/ops/put.c"
    [data]="chunkserver client/chunk client/file metaserver/background"
    [meta]="metaserver/raft metaserver/members metaserver/node metaserver/store tools/offline"
    [network]="common/net metaserver/chunkservers"
    [posix]="fuse client/ops metaserver/fs/names"
    [security]="common/net common/wire metaserver/access metaserver/sessions"
    [sharing]="fuse client metaserver/leases"
    [snapshots]="metaserver/fs/snapshots tools/snapshot chunkserver/target/copy"
    [space]="metaserver/fs/trash metaserver/fs/quotas metaserver/fs/places metaserver/mover metaserver/jobs tools/trash"
    [storm]="chunkserver client metaserver"
    [volumes]="services/csi"
    [web]="services/web services/alert admin/report"
) code_hash=()
for subject in "${!code_of[@]}"; do
    # shellcheck disable=SC2086 # several paths
    sums=$(find ${code_of[$subject]} -name '*.[ch]' -exec cksum {} +) || return
    code_hash[$subject]=$(sort <<< "$sums" | cksum)
done

scripts() { for number in "$@"; do compgen -G "tests/integration/*/$number*.sh" | sort; done; }
in_order() {
    if [ "$check/${words[*]}" = full/ ]; then
        # The order of the first turn in a fresh clone: changed scripts, those of changed code, and then the others, in an order that
        # differs for each commit.
        scripts $full $quick
        [ -z "$since" ] || tests/lib/changed.sh "$since" | grep '^tests/integration/.*/t0.*\.sh$'
        for subject in "${!code_of[@]}"; do
            # shellcheck disable=SC2086 # several paths
            [ -z "$since" ] || git diff --quiet "$since" -- ${code_of[$subject]} || ls tests/integration/"$subject"/t0*.sh
        done | shuffled
        scripts t0 | shuffled
    else
        scripts $longest t0
    fi
}

for script in $(in_order | awk '!seen[$0]++'); do
    name=$(basename "$script" .sh) subject=$(subject_of "$script")
    group=integration/$subject number=${name%%-*} queue=clusters limit=900 own_hash= settings=() isolate=(tests/lib/own_network.sh)
    [ "$subject" != kernels ] || continue # kernels.sh has these
    [ "$check" != quick ] || [[ $quick = *$number* ]] || continue
    if [ "$check" = ports ]; then [[ $ports = *$number* ]]; else [[ $ports != *$number* ]]; fi || continue
    [[ $long != *$number* || $check = soak || " ${words[*]}" = *" $number"* ]] || continue
    [[ $threaded != *$number* || $check = soak || " ${words[*]}" = *" $number"* ]] || continue
    # LMDB reads past a damaged page, and ASan ends it. The long form has the release build.
    [ "$check/$number" != soak/t0101 ] || continue
    if [[ $check/$subject = @(full|release)/packages ]]; then # only by name: they take long
        [[ " ${words[*]} " = *" "@(packages|$number|$name)" "* ]] || continue
    fi
    [ "$check/$subject" != soak/packages ] || group=packages
    [[ $check != soak || $threaded != *$number* ]] || group=threads
    [[ $check != @(full|release) || $sleepy != *$number* ]] || queue=sleeps
    if [ "$check/${words[*]}" = full/ ]; then
        [[ "$quick $full" = *$number* ]] || own_hash="$(cksum < "$script") ${code_hash[$subject]:-}"
    fi
    # The seed of the real storm does not fix its timing, so it is a search. The gates have a minute of it.
    [[ $number != t0094 || $check/${words[*]} != @(full|release)/ ]] || settings=("LENGTH=${LENGTH:-60}")
    [ "$check" != quick ] || settings=("SIZE_MIB=${SIZE_MIB:-130}" "ROUNDS=${ROUNDS:-2}") # three chunks in t0001, two kills in t0004
    # Some scripts choose the release build themselves. Those of the quick check do not.
    if [[ $quick = *$number* ]]; then
        directory=$asan needs=build/asan programs=$(programs_of "$asan")
    elif [[ $threaded = *$number* ]]; then
        directory=$out/tsan needs=build/tsan-programs programs=$(echo "$out"/tsan/{metaserver,chunkserver,fuse,tools})
    elif [[ $sanitized = *$number* || $check/$group = soak/integration/* ]]; then
        directory=$asan needs="build/asan-tests build/release-tests" programs="$(script_programs_of "$asan") $(script_programs_of "$release")"
    else
        directory=$release needs=build/release-tests programs=$(script_programs_of "$release")
    fi
    case $name in
    t0043-* | t0050-* | t0091-* | t0093-* | t014[1-9]-* | t0150-* | t020[34]-* | t022[0-35]-* | t023[69]-*) # they download, and have networks for what they install
        needs="build/release build/packages build/tree" isolate=(unshare --mount --propagation slave)
        settings=("CAIRN_DEBS=${CAIRN_DEBS:-$out/packages}" "DEBIAN_TREE=${DEBIAN_TREE:-$out/tree}")
        programs+=" ${CAIRN_DEBS:+$(realpath "$CAIRN_DEBS"/*.deb | tr '\n' ' ')} ${DEBIAN_TREE:+$(realpath "$DEBIAN_TREE")/var/lib/dpkg/status}" ;;&
    t0082-* | t0091-* | t0204-*)
        needs+=" build/last" settings+=("CAIRN_LAST=${CAIRN_LAST:-$out/last}") programs+=" $(realpath -m "${CAIRN_LAST:-$out/last}")" ;;&
    t0076-*) needs+=" build/next" settings=("CAIRN_NEXT=${CAIRN_NEXT:-$out/next}") programs+=" ${CAIRN_NEXT:+$(realpath "$CAIRN_NEXT")}" ;;
    t0093-*) # it clones the commit, and not the files
        queue=installs needs=build/tree limit=3000 programs= settings+=("COMMIT=$(git rev-parse HEAD 2> /dev/null)") ;;
    t014[1-5]-*) queue=installs needs="build/release build/tree" limit=6000 ;;
    t0273-*) queue=installs needs=build/release limit=6000 isolate=(unshare --mount --propagation slave) ;;
    t0224-*) queue=installs ;; # a hundred calls at once, each with a handshake that must end in seconds
    t0146-* | t0204-* | t022[0-35]-*) limit=1800 ;;
    t0202-*) needs= programs="*.md NEWS configure.ac docs/*" ;; # it runs no program of Cairn
    t0236-*) needs+=" build/linux-6.1" settings+=("CAIRN_KERNEL=$out/linux-6.1") ;;
    t0203-*) needs="build/packages build/tree" ;;
    t0237-*) # it downloads, and then makes a network of its own
        queue=emulates needs="build/release build/linux-6.1" isolate=(unshare --mount --propagation slave) settings=("CAIRN_KERNEL=$out/linux-6.1") ;;
    esac
    [[ $group = integration/* ]] || settings+=(CAIRN_DEFAULT_SEED=1) # a release needs these, so they draw no seed
    stamp=$own_hash job "$group/$name" $queue $limit "$needs" "$(script_inputs "$script") $programs" \
        env "CAIRN_ASAN=$directory" "${settings[@]}" "${isolate[@]}" bash "$script"
done
