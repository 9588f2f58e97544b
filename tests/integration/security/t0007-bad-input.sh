#!/bin/bash
# Wrong flags, configurations, directories, ports and peers: a clear error each, and daemons that live on.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0007-bad-input
meta=$build/metaserver/cairn-metaserver chunk=$build/chunkserver/cairn-chunkserver mount=$build/fuse/cairn-mount
(test_key "$work"; exec "$cairn" status --cluster 127.0.0.1:1) > "$work/silent.out" 2>&1 &
silent=$!
mkdir "$work/files" && echo 127.0.0.1:1 > "$work/files/metaservers" && install -m 600 /dev/null "$work/files/key"
refuse "a bad key is nothing to wait for" 1 "is not a Cairn key" "$mount" "$work/files" "$M"
(test_key "$work/files")
start=$SECONDS
refuse "a mount with no cluster fails with the reason" 5 "127.0.0.1:1 connection refused" "$mount" "$work/files" "$M"
check "within 10 s" test $((SECONDS - start)) -le 11
wait $silent
check "a command that waits gives a sign of life" grep -q "still waiting" "$work/silent.out"
cluster_up
refuse "unknown command, nearest named" 2 "status" "$cairn" statsu
refuse "unknown flag" 2 "unknown|unrecognized" "$cairn" status --colour
printf '[node]\nid = 1\n[net]\nlisten = 127.0.0.1:7999\nlissten = x\n' > "$work/bad.conf"
refuse "unknown key: file, line, nearest key" 2 "bad.conf:5: unknown key 'lissten'; did you mean 'listen'" "$meta" --config "$work/bad.conf"
refuse "and for a chunkserver" 2 "bad.conf:.*unknown key" "$chunk" --config "$work/bad.conf"
port=$(sed -n 's/^meta_port = //p' "$D/cluster.ini")
refuse "a port in use" 1 "address already in use|in use" "$meta" --id 1 --key-file "$D/key" --data "$work/m" --listen "127.0.0.1:$port"
refuse "no key: what to do" 2 "no key in /nowhere; to create a cluster: sudo cairn cluster init" "$meta" --id 1 --key-file /nowhere --data "$work/m0"
refuse "and for a chunkserver, when its options are checked" 2 "no key in /nowhere" "$chunk" --check-config --name c9 --key-file /nowhere --data "$work/c9" --metaservers "127.0.0.1:$port"
cp "$D/key" "$work/open" && chmod 644 "$work/open"
refuse "a key that others may read" 2 "readable by other users" "$meta" --id 1 --key-file "$work/open" --data "$work/m0"
# What the start refuses is refused by --check-config, too.
as_meta=("$meta" --check-config --id 1 --key-file "$D/key" --data "$work/m")
as_chunk=("$chunk" --check-config --name c9 --key-file "$D/key" --data "$work/c" --metaservers 127.0.0.1:7001)
check "a good configuration passes" "${as_meta[@]}"
check "and that of a chunkserver" "${as_chunk[@]}"
refuse_meta() { refuse "metaserver --check-config: $1 $2" 2 "$3" "${as_meta[@]}" "$1" "$2"; }
refuse_chunk() { refuse "chunkserver --check-config: $1 $2" 2 "$3" "${as_chunk[@]}" "$1" "$2"; }
refuse_meta --listen 0.0.0.0:7998 "is a wildcard address"
refuse_meta --listen 7998 "host:port"
refuse_meta --peers 1=127.0.0.1 "host:port"
refuse_meta --shards 100 "power of two"
refuse_meta --heartbeat 500ms "are inconsistent"
refuse_meta --log-file /nowhere/log "directory does not exist"
refuse_meta --data /nowhere/a/b "parent directory is missing"
refuse_chunk --listen 127.0.0.1:x "port is not a number"
refuse_chunk --metaservers 127.0.0.1:x "port is not a number"
refuse_chunk --data /nowhere/a/b "parent directory is missing"
test_key "$work" # of another cluster
refuse "another cluster's key opens nothing" 5 "does not accept this host's key" "$cairn" status --cluster "127.0.0.1:$port"
"$meta" --id 2 --data "$work/lone" --listen 127.0.0.1:7995 --peers "1=127.0.0.1:$port,2=127.0.0.1:7995" > "$work/lone.out" 2>&1 &
lone=$!
check "a new metaserver tells why another one does not answer" wait_for 20 grep -q "m1: .*does not accept this host's key" "$work/lone.out"
kill $lone
wait $lone
"$cairn" dev kill --dir "$D" c4 > /dev/null
refuse "a data directory of another cluster" 1 "another cluster|belongs" "$chunk" --name c4 --data "$D/c4/data" --host c4 --listen 127.0.0.1:7997 --metaservers "127.0.0.1:$port"
"$cairn" dev kill --dir "$D" m3 > /dev/null
refuse "a metadata directory of another cluster" 1 "another cluster|belongs" "$meta" --id 3 --data "$D/m3/data" --listen 127.0.0.1:7996
mkdir -p "$work/old/log" "$work/files" && cp "$D/m3/data/member" "$work/old/" && touch "$work/files/x"
python3 - "$D/m3/data/log/identity" "$work/old/log/identity" <<'P'
import re, sys, zlib
text = re.sub(rb'version \d+', b'version 1', open(sys.argv[1], 'rb').read().rpartition(b'crc')[0])
open(sys.argv[2], 'wb').write(text + b'crc %08x\n' % zlib.crc32(text))
P
refuse "a metadata directory of an older format" 1 "has format 1, .*cannot convert it" "$meta" --id 3 --key-file "$D/key" --data "$work/old" --listen 127.0.0.1:7996
refuse "a directory with other files" 1 "is not empty" "$meta" --id 3 --key-file "$D/key" --data "$work/files" --listen 127.0.0.1:7996
unset CAIRN_KEY_FILE
"$cairn" dev start --dir "$D" all > /dev/null
check "garbage to every port: the daemons live" python3 - "$D" <<'P'
import random, re, socket, sys, time
ini = open(sys.argv[1] + '/cluster.ini').read()
get = lambda k: int(re.search(rf'^{k} = (\d+)', ini, re.M).group(1))
ports = [get('meta_port') + i for i in range(get('meta'))] + [get('chunk_port') + i for i in range(get('chunk'))]
rng = random.Random(3)
for port in ports:
    for data in [rng.randbytes(10000), b'CRN1' + rng.randbytes(500), b'GET / HTTP/1.0\r\n\r\n', b'\0' * 100000, b'']:
        s = socket.create_connection(('127.0.0.1', port), 5); s.settimeout(10)
        try:
            s.sendall(data); s.shutdown(socket.SHUT_WR)
            while s.recv(65536): pass
        except OSError: pass
        s.close()
time.sleep(0.5)
for port in ports: socket.create_connection(('127.0.0.1', port), 5).close()
P
echo hello > "$M/alive"
check "and the cluster works" grep -q hello "$M/alive"
refuse "mount point in use" 1 "mount" "$mount" "$D" "$M"
refuse "rm of what is not there" 3 "no such" "$cairn" rm --cluster "$D" cairn:/nothing
cluster_down

# What cannot work is told before anything is started.
running() { "$cairn" dev status --dir "$D" | awk 'NR > 1 && $2 != "down"' | grep -q .; }
mkdir "$work/tree" && touch "$work/tree/main.c"
refuse "a directory with other files is no place for a cluster" 7 "is not empty and contains no cluster" "$cairn" dev up --dir "$work/tree"
check "it stays as it was" test "$(ls "$work/tree")" = main.c
refuse "a mount point that cannot be made" 3 "mount point" "$cairn" dev up --dir "$D" --mount "$work/no/where"
refuse "one with files" 1 "not empty" "$cairn" dev up --dir "$D" --mount "$work/tree"
if running; then not_ok "nothing was started"; else ok "nothing was started"; fi
python3 -c "
import socket, time
s = socket.create_server(('127.0.0.1', $port))
time.sleep(100)" &
thief=$!
wait_for 10 bash -c "exec 3<> /dev/tcp/127.0.0.1/$port"
refuse "a port that another program has taken" 1 "m1 .*in use" "$cairn" dev start --dir "$D" all
kill $thief
wait $thief 2> /dev/null
check "a missing mount point is made" "$cairn" dev up --dir "$D" --mount "$work/new"
check "and the cluster is there" grep -q hello "$work/new/alive"
cluster_down
