#!/bin/bash
# P1, D59: MariaDB (Aria and InnoDB), PostgreSQL with checksums and SQLite keep each committed update through a restart of each
# chunkserver, followed by the death of the other. Aria's pages end with their own CRC-32.
# Then the servers lose power under load, and the databases go on without an error or a restart.
# At last all machines lose power, and each replica by itself must have each acknowledged commit (P11).
# A replica is judged on copies of its disk and of the metaserver's, as the cut has left them, with a new mount. So its peer can neither
# answer for it nor repair it, and the verdict on one changes nothing for the other. The next round runs on the originals, with both.
# OUTAGES= of the servers, ROUNDS= of all machines, SEED= of their moments, FS=xfs for the chunkservers' disks.
. "$(dirname "$0")/../../lib/integration.sh"
. "$lib/disks.sh"
begin t0199-databases
RANDOM=${SEED:=$RANDOM}
echo "# SEED=$SEED"
OUTAGES=${OUTAGES:-2} ROUNDS=${ROUNDS:-2} FS=${FS:-ext4} servers=(m1 c1 c2)
bin=$(ls -d /usr/lib/postgresql/*/bin 2> /dev/null | tail -1)
[ -n "$bin" ] && command -v mariadbd sqlite3 > /dev/null || { skip "the databases" "needs MariaDB, PostgreSQL and sqlite3"; exit 0; }
trap 'code=$?; crash_host; cluster_down; umount -l "${disks[@]}" 2> /dev/null; (exit $code); finish' EXIT
ROWS=4000 STRIDE=41 # a round updates one row in so many, so most pages change in one place

as_postgres=(env -C / setpriv --reuid postgres --regid postgres --init-groups)
maria_options=(--no-defaults --user=root --datadir="$M/maria" --innodb-log-file-size=8M --innodb-buffer-pool-size=16M)
# Frequent checkpoints, or the replay of a database's log would hide a loss in its tables.
maria_options+=(--innodb-max-dirty-pages-pct=0 --innodb-flush-log-at-trx-commit=1)
postgres_options=(-c listen_addresses= -k "$work/socket" -c min_wal_size=2MB -c max_wal_size=2MB -c shared_buffers=16MB
    -c recovery_init_sync_method=syncfs)
# Each client runs its argument, or else its input, and stops at the first error.
maria() { mariadb --no-defaults -S "$work/maria.socket" -N --unbuffered ${1:+-e "$1"} "${@:2}"; }
aria() { maria "${1:-}" aria; }
innodb() { maria "${1:-}" inno; }
postgres() { "$bin/psql" -h "$work/socket" -U postgres -qAtX -v ON_ERROR_STOP=1 ${1:+-c "$1"}; }
sqlite() { sqlite3 -bail -cmd "PRAGMA synchronous = EXTRA" "$M/sqlite" "$@"; } # only EXTRA syncs the removal of the journal
sqlite_wal() { sqlite3 -bail -cmd "PRAGMA synchronous = FULL" "$M/wal.sqlite" "$@"; }
crash_safe=(innodb postgres sqlite sqlite_wal)
engines=(aria "${crash_safe[@]}")
maria_pid= postgres_pid=
declare -A judges # chunkserver: the process that judges its copy

databases_up() {
    mariadbd "${maria_options[@]}" --skip-networking --socket="$work/maria.socket" >> "$work/maria.log" 2>&1 &
    maria_pid=$!
    "${as_postgres[@]}" "$bin/postgres" -D "$M/postgres" "${postgres_options[@]}" >> "$work/postgres.log" 2>&1 &
    postgres_pid=$!
    wait_for 120 postgres "SELECT 1" && wait_for 120 maria "SELECT 1" || { tail -n 6 "$work"/{maria,postgres}.log; false; }
}
databases_down() { # each writes all its pages
    kill "$maria_pid"
    kill -INT "$postgres_pid"
    wait "$maria_pid" && wait "$postgres_pid" && maria_pid= postgres_pid=
}
crash_host() { # of the mount, the databases and their clients
    kill -9 "$maria_pid"
    kill -QUIT "$postgres_pid" # it ends its children, which write nothing more
    "$cairn" dev kill --dir "$D" mount
    wait
    maria_pid= postgres_pid=
    umount -l "$M"
} &> /dev/null
create() {
    local rows
    rows=$(seq "$ROWS" | sed "s/.*/(&, 0, 'x')/" | paste -sd,)
    mariadb-install-db "${maria_options[@]}" --skip-test-db &&
        "${as_postgres[@]}" "$bin/initdb" -D "$M/postgres" --data-checksums --wal-segsize=1 -A trust && databases_up &&
        maria "CREATE DATABASE aria; CREATE DATABASE inno" && postgres "CREATE EXTENSION amcheck" && sqlite_wal "PRAGMA journal_mode = WAL" || return
    for engine in "${engines[@]}"; do
        local options=
        case $engine in aria) options="ENGINE=Aria ROW_FORMAT=PAGE PAGE_CHECKSUM=1 TRANSACTIONAL=0" ;; innodb) options=ENGINE=InnoDB ;; esac
        $engine "CREATE TABLE t (id INT PRIMARY KEY, round INT, filler CHAR(200)) $options; INSERT INTO t VALUES $rows" || return
        $engine "UPDATE t SET filler = '$(printf %0200d 0)'" || return
        $engine "CREATE TABLE commits (id INT PRIMARY KEY, filler TEXT) $options" || return
    done
    databases_down
}
update() { # ROUND
    databases_up || return
    for engine in "${engines[@]}"; do $engine "UPDATE t SET round = $1 WHERE id % $STRIDE = $1" || return; done
    databases_down
}
has_all_updates() { # ENGINE
    local right
    right=$($1 "SELECT count(*) FROM t WHERE round = CASE WHEN id % $STRIDE <= 2 THEN id % $STRIDE ELSE 0 END")
    echo "$right of $ROWS rows are right"
    [ "$right" = "$ROWS" ]
}
is_down() { ! all_copies; }
stop_server() { kill "$(cat "$D/$1"/*pid)" && wait_for 60 is_down; }
start_server() { "$cairn" dev start --dir "$D" "$1" && wait_for 300 all_copies; }
replicas_are_equal() {
    python3 - "$D" << 'P'
import chunk_files, sys
chunks = chunk_files.everything(sys.argv[1])
def data(path):
    chunk = chunk_files.Chunk(path)
    return chunk.bytes[chunk_files.HEADER:chunk_files.HEADER + chunk.length]
differing = [name for name, places in chunks.items() if len(places) == 2 and data(places[0][1]) != data(places[1][1])]
print(f'{len(differing)} of {len(chunks)} chunks differ: {differing[:5]}')
sys.exit(bool(differing) or not chunks)
P
}

# A transaction adds a row to `commits`, and adds 100 to a row of `t`. Its number is printed when it has been acknowledged.
transactions() { # ROUND
    awk -v first=$(($1 * 1000000)) -v rows=$ROWS -v stop="$work/stop.$1" 'BEGIN { for (n = first; n < first + 1000000 && (getline < stop) < 0; n++) {
        printf "BEGIN; INSERT INTO commits VALUES (%d, \047%01000d\047); ", n, n
        printf "UPDATE t SET round = round + 100 WHERE id = %d; COMMIT;\nSELECT %d;\n", n * 997 % rows + 1, n } }'
}
start_clients() { # ROUND: they end when $work/stop.ROUND exists
    clients=()
    for engine in "${crash_safe[@]}"; do
        : > "$work/$engine.acknowledged.$1"
        transactions "$1" | $engine >> "$work/$engine.acknowledged.$1" 2> "$work/$engine.errors" &
        clients+=($!)
    done
    until [ -e "$work/stop.$1" ]; do echo "CHECKPOINT;" && sleep 0.5 || break; done | postgres &> "$work/checkpoints.errors" &
    clients+=($!)
}
stop_clients() { touch "$work/stop.$1" && for client in "${clients[@]}"; do wait "$client" || return; done; } # ROUND
commits() { wc -l < "$work/$1.acknowledged.$2"; } # ENGINE ROUND
keep_committing() { # ROUND: each makes ten more commits
    local goal
    for engine in "${crash_safe[@]}"; do
        goal=$(($(commits "$engine" "$1") + 10))
        wait_for 120 eval "[ \$(commits $engine $1) -ge $goal ]" || { tail "$work"/*.errors; return 1; }
    done
}
has_no_errors() { ! grep . "$work"/*.errors; }
has_all_commits() { # ENGINE
    local missing
    $1 "SELECT id FROM commits" > "$work/found" || return
    missing=$(sort "$work/$1".acknowledged.* | comm -23 - <(sort "$work/found"))
    [ -z "$missing" ] || { echo "$(wc -l <<< "$missing") commits are lost, from ${missing%%$'\n'*} on"; return 1; }
    echo "each commit must have its update, and each update its commit"
    [ "$($1 "SELECT sum(round - round % 100) FROM t")" = $((100 * $(wc -l < "$work/found"))) ]
}
is_consistent() { # ENGINE
    case $1 in
    innodb) innodb "CHECK TABLE t, commits EXTENDED" | awk '{ print } $NF == "OK" { good++ } END { exit good != 2 || NR != 2 }' ;;
    postgres) "$bin/pg_amcheck" -h "$work/socket" -U postgres --heapallindexed --parent-check --schema public postgres ;;
    sqlite*) $1 "PRAGMA integrity_check" | awk '{ print } END { exit $0 != "ok" || NR != 1 }' ;;
    esac
}
judge() { # WHAT
    check "$1: the databases recover" databases_up
    for engine in "${crash_safe[@]}"; do
        check "$1: $engine has all commits" has_all_commits "$engine"
        check "$1: $engine is consistent" is_consistent "$engine"
    done
}
# Runs in namespaces of its own, where the copy has the paths and the ports of the original. All its processes end with it.
judge_copy() { # CUT CHUNKSERVER
    ip link set lo up && mount -t tmpfs none /dev/shm && mount --bind "$work/$2.alone" "$work" || return
    local options=loop
    [ "$FS" != xfs ] || options+=,nouuid # the original is mounted, too
    mount -o loop "$work/m1.img" "$D/m1/data" && mount -o $options "$work/$2.img" "$D/$2/data" || return
    must "$1: $2 starts alone" "$cairn" dev start --dir "$D" m1 "$2" mount
    judge "$1, $2 alone"
    ! grep -E "$broken" "$D"/*/log && [ $failed_steps = 0 ]
}
# Each start waits 5 s for the leases of the dead, so the copies are judged in the background, while the originals start.
start_copy() { # CUT CHUNKSERVER
    local copy=$work/$2.alone
    rm -rf "$copy" && mkdir -m 755 "$copy" && cp -a --sparse=always "$D" "$M" "$work"/{socket,m1.img,"$2.img",*.acknowledged.*} "$copy" || return
    rm -f "$copy"/socket/.s.*
    { declare -p test_name work D M FS cairn bin broken failed_steps as_postgres maria_options postgres_options crash_safe; declare -f; } > "$copy/functions"
    timeout -s KILL 600 unshare --net --ipc --pid --mount-proc --kill-child bash -uc '. "$0"; judge_copy "$@"' "$copy/functions" "$@" &> "$copy/verdict" &
    judges[$2]=$!
}
must() { check "$@"; [ $failed_steps = 0 ] || exit 1; }

chmod 755 "$work"
few_shards 64 --meta 1 --chunk 2
new_server_disks || { skip "the databases" "no loop devices"; exit 0; }
cluster_up
"$cairn" config set down_out 10m --cluster "$D" > /dev/null
install -d -o postgres -m 700 "$M/postgres"
install -d -o postgres "$work/socket"
must "the databases are filled" create
for round in 1 2; do
    check "c$round stops" stop_server "c$round"
    must "updates are committed without c$round" update $round
    check "c$round returns" start_server "c$round"
done
check "the replicas are equal" replicas_are_equal
for dead in c1 c2; do
    "$cairn" dev kill --dir "$D" $dead > /dev/null
    drop_pages "$M"
    check "the databases start without $dead" databases_up
    for engine in "${engines[@]}"; do check "$engine has all updates without $dead" has_all_updates "$engine"; done
    databases_down
    check "$dead returns after its death" start_server $dead
done

must "the databases start" databases_up
start_clients 0
must "all databases commit" keep_committing 0
for outage in $(seq "$OUTAGES"); do
    sleep "0.$((RANDOM % 1000))"
    # shellcheck disable=SC2046 # a word for each process
    power_off $(server_pids)
    must "outage $outage: the disks mount again" mount_disks
    cluster_up
    must "outage $outage: all databases go on" keep_committing 0
done
must "no client has met an error in $OUTAGES outages" eval 'stop_clients 0 && has_no_errors || ! tail "$work"/*.errors'
check "nor has a database" eval '! grep -E "PANIC|ERROR|terminated by signal|Input/output" "$work"/{postgres,maria}.log'
must "they stop, and the mount forgets its caches" eval 'databases_down && remount'
judge "after the outages"

must "a replica waits only briefly for its peer" "$cairn" config set return_wait 1s --cluster "$D"
for round in $(seq "$ROUNDS"); do
    # Only a replica that is in sync has to have the commits.
    must "cut $round: both replicas are in sync" wait_for 120 all_copies
    start_clients "$round"
    must "cut $round: all databases commit" keep_committing "$round"
    sleep "$((RANDOM % 2)).$((RANDOM % 1000))"
    must "cut $round: no client has met an error" has_no_errors
    # shellcheck disable=SC2046 # a word for each process
    power_off $(server_pids)
    crash_host
    must "cut $round: the disks are free" umount_disks
    for alone in c1 c2; do must "cut $round: the disk of $alone is copied" start_copy "cut $round" $alone; done
    must "cut $round: the disks mount again" mount_disks
    cluster_up
    judge "cut $round, both"
    for alone in c1 c2; do
        wait "${judges[$alone]}" || not_ok "cut $round: $alone is sound by itself"
        cat "$work/$alone.alone/verdict"
    done
done
for engine in "${crash_safe[@]}"; do echo "# $engine: $(cat "$work/$engine".acknowledged.* | wc -l) commits, $((OUTAGES + ROUNDS)) power cuts on $FS"; done
check "the databases stop" databases_down
check "all pages of PostgreSQL have their checksums" "$bin/pg_checksums" -D "$M/postgres"
check "no file is damaged" "$cairn" damage ls --cluster "$D"
check "the metadata is sound" "$cairn" fsck --cluster "$D"
