#!/bin/bash
# P1, D59: MariaDB (Aria and InnoDB), PostgreSQL with checksums and SQLite keep each committed update through a restart of each
# chunkserver, followed by the death of the other. Aria's pages end with their own CRC-32.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0199-databases
bin=$(ls -d /usr/lib/postgresql/*/bin 2> /dev/null | tail -1)
[ -n "$bin" ] && command -v mariadbd sqlite3 > /dev/null || { skip "the databases" "needs MariaDB, PostgreSQL and sqlite3"; exit 0; }
trap 'code=$?; databases_down 2> /dev/null; (exit $code); finish' EXIT
ROWS=4000 STRIDE=41 # a round updates one row in so many, so most pages change in one place

as_postgres() { (cd / && setpriv --reuid postgres --regid postgres --init-groups "$@"); }
maria_options=(--no-defaults --user=root --datadir="$M/maria" --innodb-log-file-size=8M --innodb-buffer-pool-size=16M)
maria() { mariadb --no-defaults -S "$work/maria.socket" -N -e "$1"; }
aria() { maria "USE aria; $1"; }
innodb() { maria "USE inno; $1"; }
postgres() { as_postgres "$bin/psql" -h "$work/socket" -qAt -c "$1" postgres; }
sqlite() { sqlite3 "$M/sqlite" "$1"; }
engines=(aria innodb postgres sqlite)

databases_up() {
    mariadbd "${maria_options[@]}" --skip-networking --socket="$work/maria.socket" >> "$work/maria.log" 2>&1 &
    maria_pid=$!
    as_postgres "$bin/pg_ctl" -D "$M/postgres" -w -t 120 -l "$work/socket/log" -o "-c listen_addresses= -k $work/socket" start &&
        wait_for 120 maria "SELECT 1"
}
databases_down() { # each writes all its pages
    [ -n "${maria_pid:-}" ] || return 0
    kill "$maria_pid" && wait "$maria_pid"
    maria_pid=
    as_postgres "$bin/pg_ctl" -D "$M/postgres" -w -t 120 -m fast stop > /dev/null
}
create() {
    local rows
    rows=$(seq "$ROWS" | sed "s/.*/(&, 0, 'x')/" | paste -sd,)
    mariadb-install-db "${maria_options[@]}" --skip-test-db && as_postgres "$bin/initdb" -D "$M/postgres" --data-checksums -A trust &&
        databases_up && maria "CREATE DATABASE aria; CREATE DATABASE inno" || return
    for engine in "${engines[@]}"; do
        local options=
        case $engine in aria) options="ENGINE=Aria ROW_FORMAT=PAGE PAGE_CHECKSUM=1 TRANSACTIONAL=0" ;; innodb) options=ENGINE=InnoDB ;; esac
        $engine "CREATE TABLE t (id INT PRIMARY KEY, round INT, filler CHAR(200)) $options; INSERT INTO t VALUES $rows" || return
        $engine "UPDATE t SET filler = '$(printf %0200d 0)'" || return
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

chmod 755 "$work"
few_shards 64 --meta 1 --chunk 2
cluster_up
"$cairn" config set down_out 10m --cluster "$D" > /dev/null
install -d -o postgres -m 700 "$M/postgres"
install -d -o postgres "$work/socket"
check "the databases are filled" create
for round in 1 2; do
    check "c$round stops" stop_server "c$round"
    check "updates are committed without c$round" update $round
    check "c$round returns" start_server "c$round"
done
check "the replicas are equal" replicas_are_equal
for dead in c1 c2; do
    "$cairn" dev kill --dir "$D" $dead > /dev/null
    drop_pages "$M"
    check "the databases start without $dead" databases_up
    for engine in "${engines[@]}"; do check "$engine has all updates without $dead" has_all_updates "$engine"; done
    databases_down
    [ $dead = c2 ] || check "$dead returns after its death" start_server $dead
done
