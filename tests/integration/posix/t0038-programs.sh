#!/bin/bash
# Programs that people run on a file system find all they ask for, and lose nothing: tar, an image's layer with capabilities, a
# mailbox with several deliverers, SQLite and PostgreSQL, which are killed in the middle.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0038-programs
cluster_up --chunk 2
chmod 755 "$work" "$M"

# ---- tar: what it packs is what there was; a layer of a container image is a tar with xattrs ----
mkdir -p "$work/layer/usr/bin" "$work/layer/var/cache"
cp /bin/true "$work/layer/usr/bin/ping"; setcap cap_net_raw+ep "$work/layer/usr/bin/ping"
cp /bin/true "$work/layer/usr/bin/su"; chmod 4755 "$work/layer/usr/bin/su"
ln "$work/layer/usr/bin/su" "$work/layer/usr/bin/runuser"; mknod "$work/layer/var/.wh.old" c 0 0
setfattr -n trusted.overlay.opaque -v y "$work/layer/var/cache"
truncate -s 50M "$work/layer/var/sparse"; echo end >> "$work/layer/var/sparse"
all=(--xattrs --xattrs-include='*' --acls --sparse --numeric-owner)
tar -C "$work/layer" "${all[@]}" -cf "$work/layer.tar" .
mkdir "$M/layer"
check "a layer is unpacked" tar -C "$M/layer" "${all[@]}" -xpf "$work/layer.tar"
check "as it was" tar -C "$M/layer" "${all[@]}" -df "$work/layer.tar"
check "its capabilities count" grep -q cap_net_raw=ep <(getcap "$M/layer/usr/bin/ping")
tar -C "$M/layer" "${all[@]}" -cf "$work/again.tar" .
check "packed again it is as small" test "$(stat -c %s "$work/again.tar")" -le "$(stat -c %s "$work/layer.tar")"
mkdir "$work/again"
tar -C "$work/again" "${all[@]}" -xpf "$work/again.tar"
check "and the same" test -z "$(rsync -naHAXS --checksum --delete -i "$work/layer/" "$work/again/")"

# ---- a mailbox: each mail arrives once and whole, while others are read, flagged and removed ----
cat > "$work/mail.py" <<'P'
import mailbox, os, sys, time
path, deliverers, mails = sys.argv[1], 3, 60
mailbox.Maildir(path, create=True)
children = []
for who in range(deliverers):
    if os.fork() == 0:
        box = mailbox.Maildir(path)
        for n in range(mails): box.add(f'Subject: {who}-{n}\n\n' + f'{who}-{n} ' * 500)
        os._exit(0)
seen, end = [], time.time() + 120
while len(seen) < deliverers * mails and time.time() < end:
    box = mailbox.Maildir(path)
    for key in box.keys():
        mail = box[key]
        if mail.get_payload() != f"{mail['subject']} " * 500: sys.exit(f'torn: {mail["subject"]}')
        if mail.get_subdir() == 'new': mail.set_subdir('cur'); mail.add_flag('S'); box[key] = mail
        else: seen.append(mail['subject']); box.remove(key)
for _ in range(deliverers):
    if os.wait()[1]: sys.exit('a deliverer failed')
left = os.listdir(path + '/new') + os.listdir(path + '/cur') + os.listdir(path + '/tmp')
if len(set(seen)) != len(seen) or len(seen) != deliverers * mails or left: sys.exit(f'{len(seen)} read, {len(left)} left')
P
check "a mailbox" python3 "$work/mail.py" "$M/Maildir"

# ---- SQLite: killed in the middle, each transaction that was answered is there, and no half one ----
sqlite_killed() { # MODE
    local db=$M/$1.db n
    sqlite3 "$db" "PRAGMA journal_mode=$1; CREATE TABLE t(n INTEGER PRIMARY KEY, twin INTEGER);" > /dev/null
    (for n in $(seq 400); do sqlite3 "$db" "PRAGMA synchronous=FULL; BEGIN; INSERT INTO t VALUES($n,0); UPDATE t SET twin=$n WHERE n=$n; COMMIT;" && echo "$n" > "$work/$1.done"; done) 2> /dev/null &
    local writer=$!
    wait_for 60 grep -qE '^[0-9]{2,}$' "$work/$1.done"
    kill -9 $writer; wait $writer 2> /dev/null
    has_ended() { ! pkill -9 -f "sqlite3 $db"; } # until then its locks hold
    wait_for 30 has_ended
    n=$(cat "$work/$1.done")
    [ "$(sqlite3 "$db" 'PRAGMA integrity_check')" = ok ] && [ "$(sqlite3 "$db" 'SELECT count(*) FROM t WHERE n<>twin')" = 0 ] &&
        [ "$(sqlite3 "$db" 'SELECT max(n) FROM t')" -ge "$n" ] && [ "$(sqlite3 "$db" 'SELECT count(*)=max(n) FROM t')" = 1 ]
}
check "SQLite with a rollback journal is killed" sqlite_killed delete
check "SQLite with a write-ahead log is killed" sqlite_killed wal

# ---- PostgreSQL: made, filled, killed with everything in flight, and up again with all that was committed ----
bin=$(ls -d /usr/lib/postgresql/*/bin | tail -1)
as_postgres() { (cd / && setpriv --reuid postgres --regid postgres --init-groups "$@"); }
install -d -o postgres -m 700 "$M/postgres"; install -d -o postgres "$work/socket"
sql() { as_postgres "$bin/psql" -h "$work/socket" -qAt -c "$1" postgres; }
postgres_up() { as_postgres "$bin/pg_ctl" -D "$M/postgres" -w -t 60 -l "$work/socket/log" -o "-c listen_addresses= -k $work/socket" start; }
check "PostgreSQL makes its directory" as_postgres "$bin/initdb" -D "$M/postgres" --data-checksums -A trust
check "it starts" postgres_up
check "it is filled" as_postgres "$bin/pgbench" -h "$work/socket" -i -s 2 -q postgres
as_postgres "$bin/pgbench" -h "$work/socket" -c 4 -T 60 -n postgres > "$work/pgbench.out" 2>&1 &
some_work() { [ "$(sql 'SELECT count(*) > 200 FROM pgbench_history')" = t ]; }
check "it works" wait_for 60 some_work
before=$(sql 'SELECT count(*) FROM pgbench_history')
server=$(head -1 "$M/postgres/postmaster.pid")
kill -9 "$server" $(pgrep -P "$server"); wait
rm -f "$M/postgres/postmaster.pid" "$work"/socket/.s.* # where nobody waits for dead processes, they seem to live
check "it is killed and starts again" postgres_up
balance='SELECT (SELECT sum(abalance) FROM pgbench_accounts) = (SELECT sum(delta) FROM pgbench_history)
    AND (SELECT sum(bbalance) FROM pgbench_branches) = (SELECT sum(delta) FROM pgbench_history)'
check "what was committed is there" test "$(sql 'SELECT count(*) FROM pgbench_history')" -ge "$before"
check "the sums agree" test "$(sql "$balance")" = t
as_postgres "$bin/pg_ctl" -D "$M/postgres" -m fast -w stop > /dev/null
check "no page is damaged" as_postgres "$bin/pg_checksums" -D "$M/postgres" --check
cluster_down
