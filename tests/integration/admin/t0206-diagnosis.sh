#!/bin/bash
# `cairn trace` shows who does what on a mount, only to those who may see it. A support archive has no secret, neither
# one that was pasted into a log, nor one of an alert sender or a dashboard that is running.
. "$(dirname "$0")/../../lib/small_machines.sh"
begin_machines t0206-diagnosis
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
few_shards 32 --meta 1 --chunk 2
cluster_up
chmod 755 "$work" && cp "$cairn" "$work/cairn" && mkdir "$M/dir"

start_trace() { "$cairn" trace "$@" > "$work/trace" 2> "$work/trace.err" & tracer=$!; wait_for 20 grep -q tracing "$work/trace.err"; }
stop_trace() { kill "$tracer"; wait "$tracer"; rm "$work/trace.err"; }
traced() { wait_for 10 grep -qE "$1" "$work/trace"; }

start_trace "$M"
dd if=/dev/zero of="$M/dir/new" bs=4k count=1 conv=fsync status=none
stat "$M/dir/$(printf 'odd\033name')" 2> /dev/null
check "a write has its program, size and path" traced " dd +0 write +4.0 KiB  /dir/new$"
check "a failure has its reason, and names are escaped" traced 'lookup .* /dir/odd.x1bname: No such file'
stat "$M/dir/"$'caf\xe9' 2> /dev/null
check "so are bytes that are not UTF-8" traced '/dir/caf.xe9: No such file'
refuse "one trace at a time" 7 "already running" "$cairn" trace "$M"
refuse "not for other users" 4 "only root" setpriv --reuid 1502 --regid 1502 --clear-groups "$work/cairn" trace "$M"
refuse "nor for a container with a volume" 4 "only root" unshare --pid --fork "$cairn" trace "$M/dir"
refuse "nor outside Cairn" 2 "not a Cairn mount" "$cairn" trace "$work"
# A read of /proc/PID/status waits for the mount if that process exits meanwhile with changed pages (fuse/ops/caller.h).
# A FIFO in its place always waits. The trace names this shell, and the trash looks for its parent.
mkfifo "$work/fifo" && touch "$M/dir/old"
bash -c 'mount --bind "$0/fifo" /proc/$$/status && [ ! -e "$1/none" ] && rm "$1/old" && touch "$0/removed"; exit' "$work" "$M/dir" &
shell=$!
check "the mount does not wait for the status of a process" wait_for 10 test -e "$work/removed"
while kill -0 $shell 2> /dev/null; do : <> "$work/fifo"; sleep 0.1; done
: <> "$work/fifo"
check "and still knows its name" traced " bash .* /dir/none"
stop_trace

start_trace "$M" -o json
stat "$M/dir/"$'th\xe9' 2> /dev/null
check "also in JSON" traced '"path": ?"/dir/th..xe9"'
stop_trace

start_trace "$M/dir" --slow 700ms -o json
stat "$M/dir/fast" 2> /dev/null
flock -o "$M/dir/new" sh -c "flock '$M/dir/new' true & sleep 2"
check "--slow shows a wait for a lock" traced '"program": ?"flock".*"operation": ?"setlkw"'
check "and no fast operation" eval '! grep fast "$work/trace"'
stop_trace

# ---- support archives. The secrets of keys, dashboard and alerts are in a log, as after a careless paste ----
url=https://hooks.example.org/services/a-secret-path
token=$("$cairn" web --print-url | sed 's|.*cairn:||; s|@.*||')
key=$(sed 's/.*-//' "$D/key")
client_key=$("$cairn" client add web1 --print-key)
printf '%s\n' "$token" "$key" "${client_key##*-}" a-secret-path > "$work/secrets"
check "the test knows the secrets" test "$(grep -cE '^([0-9a-f]{32}|[0-9a-f]{64}|a-secret-path)$' "$work/secrets")" = 4
echo "pasted: $token $(cat "$D/key") CAIRN_KEY=$client_key url=$url end" >> "$D/m1/log"
unpack() { rm -rf "$work/archive" && mkdir "$work/archive" && tar -xzf "$1" -C "$work/archive" --strip-components 1; }

check "an archive" eval '"$cairn" support-bundle "$work/one.tar.gz" && unpack "$work/one.tar.gz"'
check "has the status, the configuration and the logs" eval 'cd "$work/archive" && python3 -m json.tool status.json && grep -q listen configuration.txt && grep -q "pasted: .* end" logs.txt; found=$?; cd /; [ $found = 0 ]'
check "and no secret" eval '! grep -rFf "$work/secrets" "$work/archive"'
refuse "it overwrites no file" 1 "cannot create" "$cairn" support-bundle "$work/one.tar.gz"
"$cairn" dev kill m1 > /dev/null
check "without a leader it is incomplete" eval '"$cairn" support-bundle "$work/two.tar.gz"; [ $? = 6 ]'
check "but has the logs" eval 'unpack "$work/two.tar.gz" && grep -q raft.role "$work/archive/logs.txt"'
"$cairn" dev kill all > /dev/null

# ---- a server with a real alert sender and a real dashboard. Each has used its secret, and has also met an error ----
unset CAIRN_CLUSTER CAIRN_DEV
check "two servers" servers_up n1 n2
python3 - "$work" > "$work/http.log" 2>&1 << 'P' &
import http.server, os, sys
class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers['Content-Length']))
        self.send_response(500 if os.path.exists(f'{sys.argv[1]}/hook-fails') else 200)
        self.end_headers()
        self.wfile.write(self.path.encode())  # an error page may repeat the secret
http.server.HTTPServer(('127.0.0.1', 8080), Hook).serve_forever()
P
disown
url='http://ann:hook-password@127.0.0.1:8080/hooks/hook-path?token=hook-token'
check "an alert sender" wait_for 20 eval 'on n1 cairn alert set --url - --after 1s <<< "$url"'
touch "$work/hook-fails"
kill -9 "$(cat "$work/n2/lib/chunkserver.pid")"
check "its alert is refused" wait_for 60 says 'NOT sent.*500' alert ls

web_key=$(on n1 cairn client add web-n1 --watch --print-key)
(umask 077 && echo "CAIRN_KEY=$web_key" > "$work/n1/etc/web.env")
on n1 cairn web 2> "$work/n1/lib/web.log" &
disown
token=$(on n1 cairn web --print-url | sed 's|.*cairn:||; s|@.*||')
check "a dashboard takes its token" wait_for 20 curl -sf --noproxy '*' -u "cairn:$token" http://127.0.0.1:7080/api/v1/status
check "and refuses it in the wrong place" eval '! curl -sf --noproxy "*" "http://127.0.0.1:7080/api/v1/status?token=$token"'

printf '%s\n' "$token" "${web_key##*-}" "${line##*-}" "$(on n1 sed 's/.*-//' /etc/cairn/key)" hook-{password,path,token} > "$work/secrets"
check "the test knows these secrets" test "$(grep -cE '^([0-9a-f]{32,}|hook-.*)$' "$work/secrets")" = 7
check "the server's archive" eval 'on n1 cairn support-bundle "$work/three.tar.gz" && unpack "$work/three.tar.gz"'
check "has the logs of both" eval 'grep " alert\.[a-z_]* .*500" "$work/archive/logs.txt" && grep web.listening "$work/archive/logs.txt"'
check "and none of their secrets, nor a key" eval '! grep -rFf "$work/secrets" "$work/archive"'
