#!/bin/bash
# D62: what each further chunk costs a hard disk and its chunkserver. Each operation runs at two sizes on a model of such a disk. The
# slopes of its seeks, its reads and writes, and its memory have budgets. At ten million chunks, 0.01 seeks for each are 14 minutes.
# CHUNKS=10000000 TIMED=1 for the long form: the starts then take the model's time, and must meet their limits.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0200-hard-disk
. "$lib/hard_disk.sh"
trap 'finish_code=$?; hard_disk_remove; (exit $finish_code); finish' EXIT
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
exec < /dev/null
must() { "$@" > "$work/step.out" 2>&1 || { sed 's/^/# /' "$work/step.out"; not_ok "$*"; exit 1; }; }

new_cluster() { # SHARDS REPLICAS
    hard_disk_remove
    cluster_down
    rm -rf "$D"
    few_shards "$1" --meta 1 --chunk 2 --replicas "$2"
    must hard_disk_add
    cluster_up
    must "$cairn" config set down_out 1h
    must "$cairn" config set scrub_every forever
    must "$cairn" config set pack_after forever # each file is to be a chunk
}
c1_starts() { "$cairn" dev start c1 > /dev/null; wait_for 600 all_copies; }
c1_calls() { awk '/^sysc[rw]:/ { sum += $2 } END { print sum }' "/proc/$(c1_pid)/io" 2> /dev/null || echo 0; }
c1_memory() { awk '/^RssAnon:/ { print $2 * 1024 }' "/proc/$(c1_pid)/status" 2> /dev/null || echo 0; }
c1_files() { find "$D/c1/data" -path "$D/c1/data/[12]-*" -type f | wc -l; }

# measure OPERATION CHUNKS COMMAND...: adds a line to $work/costs.
measure() {
    local operation=$1 chunks=$2 seeks calls memory began=$SECONDS; shift 2
    seeks=$(hard_disk_count seeks) calls=$(c1_calls) memory=$(c1_memory)
    must "$@"
    echo "$operation $chunks $(($(hard_disk_count seeks) - seeks)) $(($(c1_calls) - calls)) $(($(c1_memory) - memory)) $((SECONDS - began))" >> "$work/costs"
}
# slope OPERATION SEEKS CALLS BYTES: the budgets for each chunk.
slope() {
    awk -v name="$1" -v budgets="$2 $3 $4" '
        $1 == name && seen++ { split(budgets, most); for (i = 1; i <= 3; i++) { rise[i] = ($(i + 2) - first[i + 2]) / ($2 - first[2]); bad += rise[i] > most[i] } }
        $1 == name { split($0, first) }
        END { printf "# %s: %.4f seeks, %.3f calls and %.0f bytes for each further chunk; %d s for %d\n", name, rise[1], rise[2], rise[3], first[6], first[2]
              exit bad || seen != 2 }' "$work/costs" && ok "$1 is within its budgets" || not_ok "$1 is within its budgets"
}

# ---- starts and returns, with aged indexes ----
c2_returns() { stop_server c2 && "$cairn" dev start c2 && wait_for 600 all_copies; }
has_started_by() { grep store.open "$D/c1/log" | tail -n 1 | grep -q "start=$1"; }
write_some() { mkdir -p "$work/some" && for n in $(seq "$1"); do echo "$n" > "$work/some/$n"; done && "$cairn" cp -qr "$work/some" "cairn:/some$SECONDS"; }
# Until it has a lease. The resync that follows does not keep the other replica from serving.
leases() { grep -c lease.gained "$D/c1/log"; }
has_more_leases() { [ "$(leases)" -gt "$1" ]; }
serves_within() { # SECONDS
    local before began=$SECONDS
    before=$(leases)
    hard_disk_timed "${TIMED:-0}"
    "$cairn" dev start c1 > /dev/null
    wait_for 900 has_more_leases "$before" || return
    echo "# c1 served after $((SECONDS - began)) s" >&3
    hard_disk_timed 0
    [ "${TIMED:-0}" = 0 ] || [ $((SECONDS - began)) -le "$1" ]
}
exec 3>&1

killed_at_starts() {
    must "$cairn" dev kill c1
    for delay in 0.01 0.03 0.1 0.3 ${TIMED:+2 6}; do
        hard_disk_timed "${TIMED:-0}"
        timeout -s KILL "$delay" "$build/chunkserver/cairn-chunkserver" --config "$D/c1/chunkserver.conf" > /dev/null 2>&1
    done 2> /dev/null
    check "it serves after kills during its start" serves_within 60
    check "they need no scan" has_started_by repaired
    must wait_for 600 all_copies
}

# The power cut comes last. Ten seconds after it, c1 would begin to notice that the aged chunks have no files.
for chunks in 20000 "${CHUNKS:-200000}"; do
    new_cluster 1024 2
    must stop_server c1
    must stop_server c2
    "$helpers/age-index" "$D/c2/data" 2 1024 0 "$chunks" &
    must "$helpers/age-index" "$D/c1/data" 2 1024 0 "$chunks"
    must wait $!
    must "$cairn" dev start c2
    must c1_starts
    must c1_shuts_down
    must "$helpers/age-index" "$D/c1/data" "$(cat /proc/sys/kernel/random/boot_id)"
    measure clean_start "$chunks" serves_within 60
    must wait_for 600 all_copies
    measure return "$chunks" c2_returns
    [ "$chunks" = 20000 ] || killed_at_starts
    must write_some "${FILES:-20}"
    must c1_loses_power
    measure power_cut "$chunks" serves_within 180
    check "the power cut at $chunks chunks needs no scan" has_started_by repaired
done
slope clean_start 0.003 0.05 100
slope power_cut 0.003 0.05 100
slope return 0.003 0.05 100

# ---- scrubs, deletes and drains, with files ----
has_no_more_files() { [ "$(df --output=iused "$D/c1/data" | tail -n 1)" -le "$1" ]; }
purge() { # FILES: so many go
    local inodes
    inodes=$(df --output=iused "$D/c1/data" | tail -n 1)
    "$cairn" trash purge cairn:/ --yes && wait_for 300 has_no_more_files $((inodes - $1))
}
reboot() { c1_shuts_down && c1_starts; }
for count in 500 2500; do
    new_cluster 16 1
    rm -rf "$work/files" && mkdir "$work/files" && (cd "$work/files" && head -c $((count * 1000)) /dev/urandom | split -a 4 -b 1000)
    must "$cairn" cp -qr "$work/files" cairn:/kept
    kept=$(c1_files)
    must "$cairn" cp -qr "$work/files" cairn:/old
    all=$(c1_files)
    must "$cairn" rm -r cairn:/old
    must reboot
    measure scrub "$all" "$cairn" scrub c1 --wait
    must reboot
    measure delete $((all - kept)) purge $((all - kept))
    must reboot
    measure drain "$kept" "$cairn" server drain c1 --wait --yes
done
slope scrub 1.2 4 4000
slope delete 0.3 4 4000
slope drain 1.2 10 8000
