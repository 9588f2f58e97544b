#!/bin/bash
# B2 to B5, between hosts: a server lives, and is much slower than the others. It is put aside: the longest call takes less than 8 s,
# there is no second stall while the fault lasts, and nobody is blamed but this one: not for load, nor for a slow client.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0047-slow-server
. "$lib/rig.sh"
rig_up

# nobody NAME: is slow, as the leader sees it
nobody() { check "$1: no server is blamed" bash -c "! grep -h 'target\.slow' '$work'/m?.log"; }
load "full load"
for i in 1 2 3 4; do dd if=/dev/zero of="$M/large.$i" bs=1M count=200 conv=fsync 2> /dev/null & fill[i]=$!; done
check "full load: files are written" wait "${fill[@]}"
rm "$M"/large.*
load_end
nobody "full load"

rate u1 1mbit
load "slow client" 60
check "slow client: a file is written" dd if=/dev/zero of="$M/large" bs=1M count=1 conv=fsync
load_end
nobody "slow client"
rate u1

load "slow server"
rate c2 1mbit
check "slow server: it is put aside" wait_for 30 told "target.aside.* name=c2:"
check "slow server: the work goes on" wait_for 30 has_made $(($(calls) + 300))
load_end
load "no second stall" 3
check "no second stall: the work goes on" wait_for 60 has_made 3000
load_end
names_it() { tool health | grep 'SLOW  c2 '; }
check "it is named, and nobody else" names_it
check "one server is aside" test "$(cat "$work"/m?.log | grep -c 'target\.aside')" = 1
