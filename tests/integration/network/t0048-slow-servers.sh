#!/bin/bash
# B2 to B5, between hosts, with three replicas: a slow disk; a slow witness beside a broken path; two slow servers, of which none is
# put aside. The release build: slow_disk.so is preloaded.
CAIRN_BUILD=${CAIRN_BUILD:-${CAIRN_RELEASE:-}}
[ -n "$CAIRN_BUILD" ] || unset CAIRN_BUILD
. "$(dirname "$0")/../../lib/integration.sh"
begin t0048-slow-servers
. "$lib/rig.sh"
export REPLICAS=3

aside() { cat "$work"/m?.log | grep -o 'target\.aside.* name=c[0-9]' | sed 's/.*=//' | sort -u | tr '\n' ' '; }
# goes_on NAME: the first stall ends, and there is no second one. The leader logs its decision before the others have acted on it.
goes_on() {
    check "$1: the work goes on" wait_for 60 has_made $(($(calls) + 300))
    load_end
    load "$1, no second stall" 3
    check "$1, no second stall: the work goes on" wait_for 60 has_made 2000
    load_end
}

# Each call on its disk takes 200 ms.
head -c 4096 /dev/zero > "$work/disk"
preload[c3]="LD_PRELOAD=$build/tests/lib/slow_disk.so SLOW_DISK_DIR=$work/c3/data SLOW_DISK_CONTROL=$work/disk"
set_disk() { python3 -c 'import struct, sys; open(sys.argv[1], "r+b").write(struct.pack("I", int(sys.argv[2])))' "$work/disk" "$1"; }
rig_up
load "slow disk"
set_disk 200
check "slow disk: it is put aside" wait_for 60 told "target.aside.* name=c3:"
goes_on "slow disk"
check "slow disk: nobody else is aside" test "$(aside)" = "c3 "
set_disk 0
check "slow disk: it is taken back" wait_for 90 told "target.back.* name=c3:"
unset "preload[c3]"

rig_up
load "slow witness"
leads=$(leader)
cut "$leads" c1; cut c1 "$leads"
rate c2 1mbit
check "slow witness: it is put aside itself" wait_for 60 told "target.aside.* name=c2:"
goes_on "slow witness"
check "slow witness: nobody else is aside" test "$(aside)" = "c2 "

rig_up
load "two slow servers" 600
# On a busy machine tc takes long. A late call would start a probe while only one server is slow.
signal_load() { pkill "-$1" -f "longest_call.py $M "; }
signal_load STOP; rate c2 1mbit; rate c4 1mbit; signal_load CONT
both() { told "target.slow.* name=c2 " && told "target.slow.* name=c4 "; }
check "two slow servers: both are named" wait_for 60 both
check "two slow servers: a larger file is written" dd if=/dev/zero of="$M/large" bs=64K count=4 conv=fsync
check "two slow servers: none is aside" test "$(aside)" = ""
check "two slow servers: nobody leaves a shard" bash -c "! grep -h 'member.out_of_sync\|target.offline' '$work'/*.log"
rate c2; rate c4
load_end

# An MTU black hole: the switch drops large frames to one server without a word, so only its small messages arrive.
rig_up
for host in $hosts; do on "$host" ip link set card gso_max_segs 1; done
load "black hole" 20
on switch ip link set v-c2 mtu 1200
goes_on "black hole"
check "black hole: health names the server" eval 'tool health | grep c2'
