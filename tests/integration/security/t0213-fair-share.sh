#!/bin/bash
# P8, S48, S49, S52, S53: one client key takes what it can of the metaserver, and the others go on.
# tests/bench/fairness.sh measures their latency.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0213-fair-share
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
few_shards 16 --meta 1 --chunk 1 --replicas 1
cluster_up
cluster_down && printf '[store]\ndatabase_max = 256MiB\n' >> "$D/m1/metaserver.conf" && cluster_up
exec < /dev/null
hostile() { "$build/tests/integration/security/hostile" "$D" "$@"; }
wants() { [[ " ${ATTACKS:-$1} " = *" $1 "* ]]; }
as() { # CLIENT COMMAND...
    CAIRN_KEY=$("$cairn" client add "$1" --only "/$1" --print-key 2> /dev/null) "$cairn" "${@:2}" --cluster "$(cat "$D/metaservers")"
}
mkdir -p "$work/tree/dir" && echo hello > "$work/tree/dir/file"
copies() { as "$1" cp -qr "$work/tree" "cairn:/$2" && cmp "$work/tree/dir/file" "$M/$1/$2/dir/file"; } # CLIENT NAME
is_refused() { as rows mkdir cairn:/new 2>&1 | grep "no space left"; }

if wants numbers; then
    check "a key gets a limited number of blocks of inode numbers" hostile numbers 10000
    check "cairn cp works without them" copies numbers tree
fi
wants keeper && check "a key that keeps a recalled directory gets no other, and has few waiting requests" hostile keeper 8192

if wants flood; then
    KIND=lookups "$build/tests/integration/security/hostile" "$D" flood > "$work/flood" &
    check "a key floods the leader" wait_for 60 eval '[ "$(grep -c replies "$work/flood")" -gt 1 ]'
    check "another client is served" hostile probe 200
    check "the leader says who is throttled" grep "client.throttled client=lookups" "$D/m1/log"
    check "the flood gets no errors" eval 'kill $! && ! grep -v " 0 errors" "$work/flood" | grep replies'
    wait
fi

if wants rows; then
    check "a tenant fills its share of the database" hostile rows 4000
    check "its tools are refused" is_refused
    check "health names it" wait_for 20 eval '"$cairn" health | grep "EXPORT_FULL.* client rows .*metadata"'
    check "another tenant still creates files" copies other tree
    check "and an admin takes a snapshot" "$cairn" snapshot create "$M/other" s
    check "the tenant removes its files" eval 'as rows rm -r $(seq -f cairn:/%g 0 1999) && purge_trash'
    check "it can create files again" wait_for 60 copies rows tree
    check "health no longer names it" wait_for 20 eval '! "$cairn" health | grep EXPORT_FULL'
fi
check "the metadata is sound" "$cairn" fsck
