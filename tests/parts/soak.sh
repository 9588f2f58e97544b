# The long forms: many seeds and rounds, on the release build unless SANITIZED=1. Sourced by check.sh.
# A row is a program of the build, or the name of a script in tests/integration, and its environment.
# SEED=+N counts from the first new seed.
while read -r name settings; do
    case $name in
    t0*) path=$(echo tests/integration/*/"$name.sh") command=(tests/lib/own_network.sh bash "$path") ;;
    *) path=$name command=("$release/$name") ;;
    esac
    directory=$release needs=build/release-tests
    [[ $settings != *SANITIZED=1* ]] || directory=$asan needs=build/asan-tests
    with_seed=$settings
    [[ ! $settings =~ SEED=\+([0-9]+) ]] || with_seed=${settings/"$BASH_REMATCH"/SEED=$((first_seed + BASH_REMATCH[1]))}
    # shellcheck disable=SC2086 # a word for each setting
    job "long/$(subject_of "$path")/${name##*/} $settings" "$(queue_of "$name")" 36000 $needs "$(inputs_of "$directory" "$path")" \
        env "CAIRN_ASAN=$directory" $with_seed "${command[@]}"
done << TABLE
t0001-files                  SIZE_MIB=4096
t0002-leader                 KILLS=10
t0003-chunkserver            SIZE_MIB=2048
t0004-kill-all               ROUNDS=20
t0005-power-cut              ROUNDS=10
t0073-mount-crashes          ROUNDS=50
t0010-metaserver             FLIPS=200
t0014-meta-snapshot          NAMES=3000000
t0094-storm                  LENGTH=1800 REPLICAS=2
t0094-storm                  LENGTH=1800 REPLICAS=3
t0094-storm                  LENGTH=600 SHARDS=16384
t0024-one-fault              LENGTH=900
t0030-balance                FILES=8000
t0033-space                  STEPS=1000
t0037-copy-killed            ROUNDS=70
t0039-faithful               FILES=20000 LEVELS=1000
t0040-same-as-local          STORIES=100
t0049-two-mounts             SECONDS_EACH=100
t0052-one-by-one             HISTORIES=50
t0053-histories              HISTORIES=50
t0054-locks                  CYCLES=10000
t0056-write-behind           ROUNDS=50
t0076-upgrade                ROUNDS=20
t0082-last-release           ROUNDS=20
t0263-migration-killed       KILLS=200
t0084-trash                  FILES=20000 LEVELS=1000 OPEN_SECONDS=60
t0086-trash-space            DISK_MIB=4000
t0088-quota-random           OPERATIONS=100000
t0067-scrub                  FILES=1000 FLIPS=10000 SWAPS=100 REMOVALS=100
t0069-restore                FILES=4000 SHARDS=1024
t0070-backup                 NAMES=1000000
t0075-catch-up               STATE_KIB=1400
t0081-web-garbage            LENGTH=600
t0101-database-flips         FLIPS=1000
t0125-hostile                REQUESTS=1000000 SANITIZED=1
t0127-huge-file              CHUNKS=1000000
t0128-queue-waits-for-room   AWAITED=630
t0131-greedy-user            LENGTH=300
t0172-model                  OPERATIONS=100000 MOUNTS=1
t0172-model                  OPERATIONS=100000 MOUNTS=2
t0173-cow-power-cut          STRIDE=1
t0173-cow-power-cut          STRIDE=1 FS=ext4
t0180-full-disks             FS=ext4
t0175-tree                   FILES=20000 LEVELS=1000 HOLES=1
t0176-one-moment             SNAPSHOTS=200 CHUNK_KIB=8192
t0187-programs-power-cut     ROUNDS=13 OUTAGES=20
t0187-programs-power-cut     ROUNDS=13 OUTAGES=20 FS=xfs
t0199-databases              ROUNDS=20 OUTAGES=20
t0199-databases              ROUNDS=20 OUTAGES=20 FS=xfs
t0200-hard-disk              CHUNKS=10000000 TIMED=1 FILES=8000
t0205-hard-mount             OUTAGE=300
tests/sim/sim-raft           SEEDS=100000
tests/sim/sim-meta           SEEDS=20000
tests/sim/sim-chain          SEEDS=100000
tests/sim/sim-planner        SEEDS=10000
tests/sim/sim-deleg          SEEDS=5000
tests/sim/sim-ring
tests/sim/sim-mirror         SEED=+0 SEEDS=40
tests/sim/sim-cluster        SEED=+100 SEEDS=120
tests/sim/sim-cluster        SEED=+220 SEEDS=120
tests/sim/sim-cluster        SEED=+340 SEEDS=120
tests/sim/sim-cluster        SEED=+460 SEEDS=120
tests/sim/sim-cluster        SEED=+580 SEEDS=120
tests/sim/sim-cluster        SEED=+700 SEEDS=20 AIM=1
tests/sim/sim-cluster        SEED=+720 SEEDS=20 AIM=1
tests/sim/sim-cluster        SEED=+740 ROUNDS=3 DRILL=meta_* AIM=1
tests/sim/sim-cluster        SEED=+800 ROUNDS=20 DRILL=all
tests/unit/client/test-client                       SEEDS=1000
tests/unit/client/test-client-data                  SEEDS=200
tests/unit/chunkserver/test-chunkserver             SEEDS=100
tests/unit/metaserver/test-metaserver               SEEDS=100
tests/unit/metaserver/test-metaserver-faults        SEEDS=200
tests/unit/metaserver/test-metaserver-store         LONG=1
tests/unit/metaserver/fs/test-metaserver-fs         FLIPS=100000
tests/unit/chunkserver/store/test-chunkserver-store EVERY=1
TABLE
