#!/bin/bash
# databases.sh NAME MOUNT SECOND-MOUNT  -> "NAME figure value" lines, in about 30 s. The same work on any mounted file system:
# transactions a second of pgbench and SQLite, synced writes a second into a growing qcow2 image, and the seconds of `ls -l` on a
# second mount. RT=5 seconds for each run of pgbench, and half of it for each of SQLite; FILES=10000.
# Needs root, postgresql and qemu-utils. The user postgres must be able to reach MOUNT. The files stay there.
set -u -o pipefail
name=$1 one=$2/databases.$$ other=$3/databases.$$ RT=${RT:-5} FILES=${FILES:-10000}
bin=$(ls -d /usr/lib/postgresql/*/bin | tail -1)
scratch=$(mktemp -d) && chown postgres "$scratch" && mkdir -m 755 "$one" || exit 1
trap 'postgres_down &> /dev/null; rm -rf "$scratch"' EXIT

figure() { # FIGURE COMMAND...: the command prints the value
    local value
    if value=$("${@:2}" 2> "$scratch/said"); then echo "$name $1 $value"; else echo "$name $1 FAIL"; tail -3 "$scratch/said" >&2; fi
}
as_postgres() { env -C / PGHOST="$scratch" setpriv --reuid postgres --regid postgres --init-groups "$bin/$1" "${@:2}"; }
# The scale is 8, so that 8 clients seldom wait for the same row.
postgres_up() {
    install -d -o postgres -m 700 "$one/postgres" && as_postgres initdb -D "$one/postgres" -A trust &&
        as_postgres pg_ctl -D "$one/postgres" -w -l "$scratch/log" -o "-c listen_addresses= -k $scratch" start &&
        as_postgres pgbench -i -q -s 8 -I dtGvp && as_postgres psql -c CHECKPOINT
}
postgres_down() { as_postgres pg_ctl -D "$one/postgres" -w -m fast stop; }
pgbench_rate() { as_postgres pgbench -n -c "$1" -T "$RT" | awk '$1 == "tps" { printf "%.1f\n", $3 }'; } # CLIENTS
sqlite_rate() { # JOURNAL-MODE
    python3 - "$one/sqlite-$1" "$1" "$RT" << 'P'
import sqlite3, sys, time
path, mode, seconds = sys.argv[1], sys.argv[2], float(sys.argv[3]) / 2
database = sqlite3.connect(path, isolation_level=None)
assert database.execute(f'PRAGMA journal_mode = {mode}').fetchone() == (mode,)
database.executescript('PRAGMA synchronous = FULL; CREATE TABLE t (id INTEGER PRIMARY KEY, filler BLOB)')
begun, commits = time.monotonic(), 0
while (elapsed := time.monotonic() - begun) < seconds:
    database.execute('INSERT INTO t (filler) VALUES (randomblob(200))')
    commits += 1
print(f'{commits / elapsed:.1f}')
P
}
# Each write of 4 KiB is followed by a flush, and each fourth one allocates a cluster of 64 KiB.
qcow2_rate() {
    local count=1000
    qemu-img create -q -f qcow2 "$one/image.qcow2" 1G &&
        timeout 60 qemu-img bench -w -f qcow2 -t none -d 1 -c $count -s 4k -S 16k --flush-interval 1 "$one/image.qcow2" |
        awk -v count=$count '/^Run completed/ { printf "%.1f\n", count / $4 }'
}
listing_seconds() {
    mkdir "$one/names" && (cd "$one/names" && seq -f file-%.0f "$FILES" | xargs touch) && sync "$one/names" || return
    local begun=$EPOCHREALTIME
    ls -l "$other/names" > "$scratch/listing" || return
    awk -v begun="$begun" -v ended="$EPOCHREALTIME" -v files="$FILES" 'END { printf "%.3f\n", ended - begun; exit NR != files + 1 }' "$scratch/listing"
}

postgres_up &> "$scratch/said" || tail -3 "$scratch/said" >&2
figure pgbench_1_client pgbench_rate 1
figure pgbench_8_clients pgbench_rate 8
postgres_down > /dev/null
figure sqlite_wal_commits sqlite_rate wal
figure sqlite_journal_commits sqlite_rate delete
figure qcow2_synced_writes qcow2_rate
figure ls_l_second_mount_s listing_seconds
