#!/bin/bash
# P9, S47: a key change gives no key to a server that is away or forgotten, nor to a removed client.
# With --no-clients it gives none to any client.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0121-key-change
cluster_up --meta 1 --chunk 3
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
not() { ! "$@"; }

# client NAME: a host with a client's key in $work/NAME, and a mount.
client() {
    local line
    mkdir -p "$work/$1/mnt" && cp "$D/metaservers" "$work/$1" && line=$("$cairn" client add "$1" --print-key) &&
        (umask 077; echo "${line##*/}" > "$work/$1/key") && cp "$work/$1/key" "$work/$1/before" && "$cairn" mount "$work/$1" "$work/$1/mnt"
}
opens() { timeout 20 "$cairn" ls cairn:/ --cluster "$work/$1"; }
has_no_new_key() { cmp "$work/$1/key" "$work/$1/before"; }
check "a client" client web1
check "another one" client gone
check "is removed" "$cairn" client rm gone --yes

# The thief runs c3 at its address, and tells no metaserver.
"$cairn" dev kill c3 > /dev/null
mkdir "$work/thief"
cp -p "$D/key" "$work/thief/key"
cp -p "$D/key" "$work/thief/before"
echo 127.0.0.1:1 > "$work/thief/metaservers"
sed -E "s#^(key_file *=).*#\1 $work/thief/key#; s#^(metaservers *=).*#\1 $work/thief/metaservers#" "$D/c3/chunkserver.conf" > "$work/thief/conf"
"$build/chunkserver/cairn-chunkserver" --config "$work/thief/conf" > "$work/thief/log" 2>&1 & thief=$!
is_down() { "$cairn" health | grep -q DOWN; }
check "a stolen server is away" wait_for 60 is_down
refuse "the key is changed, and the client is listed" 0 '^  web1 +127\.0\.0\.1:[0-9]+ ' "$cairn" key change --yes
check "the thief runs" kill -0 $thief
check "and has no new key" has_no_new_key thief
check "nor has the removed client" has_no_new_key gone
check "the other client has" wait_for 20 opens web1
kill $thief; wait $thief

# Now he has this key, too.
cp -p "$D/key" "$work/thief/key"
cp -p "$D/key" "$work/thief/before"
"$build/chunkserver/cairn-chunkserver" --config "$work/thief/conf" > "$work/thief/log2" 2>&1 & thief=$!
check "he answers again" wait_for 30 grep -qs ' start name=c3' "$work/thief/log2"
check "his server is forgotten" "$cairn" server forget c3 --data-loss --yes
has_one() { [ "$(wc -l < "$work/web1/key")" = 1 ]; }
wait_for 20 has_one; cp "$work/web1/key" "$work/web1/before"
refuse "a change without clients" 0 'No client will get the new key' "$cairn" key change --yes --no-clients
check "gives the forgotten server no key" has_no_new_key thief
check "nor the client" has_no_new_key web1
check "which is shut out" not opens web1
line=$("$cairn" client add web1 --print-key) && echo "${line##*/}" > "$work/web1/key"
check "until it joins again" opens web1
kill $thief; wait $thief
"$cairn" umount --force "$work/web1/mnt" > /dev/null 2>&1
"$cairn" umount --force "$work/gone/mnt" > /dev/null 2>&1
check "cluster stops" cluster_down
