#!/bin/bash
# `server retire` and `disk replace` with cold files, under reads and writes. After the first, no disk is spare.
. "$(dirname "$0")/../../lib/small_machines.sh"
begin_machines t0198-cold-hardware
check "four servers" servers_up n1 n2 n3 n4
mkdir -p "$work/files" "$M" && for n in $(seq 20); do head -c 1500K /dev/urandom > "$work/files/$n"; done
check "files cool" on n1 sh -c "cairn cp -r '$work/files' cairn:/a && cairn storage set cairn:/a --cold 2+1 --after 0 --force --wait"
on n1 sh -c "cairn mount /etc/cairn '$M' && cd '$M' && . /dev/stdin" > "$work/busy.out" 2>&1 << END & busy=$!
while [ ! -e "$work/stop" ]; do
    for n in \$(seq 20); do dd if=a/\$n bs=1M iflag=direct status=none | cmp - "$work/files/\$n" || exit; done
    cp a/1 copy && echo more >> copy && sync copy && echo >> "$work/rounds" && sleep 0.2 || exit
done
END
has_worked() { rm -f "$work/rounds" && wait_for 60 test -e "$work/rounds"; }
check "a program works" has_worked
check "a server is retired" says "n4: SAFE TO POWER OFF" server retire n4
power_off n4
refuse "E14: the next is not" 7 "cold files with 2.1 need 3 disks" on n1 cairn server drain n3 --yes

kill -9 "$(cat "$work/n2/lib/chunkserver.pid")" && umount -l /mnt/n2
check "a disk has died" wait_for 30 says 'survives the loss of 0 more' status
check "the program goes on" has_worked
new_disk /mnt/new
check "the disk is replaced" on n2 timeout 120 cairn disk replace n2 /mnt/new
check "the stripes are whole" wait_for 60 says 'survives the loss of 1 more' status
check "and all is well" wait_for 60 on n1 cairn health
kill -9 "$(cat "$work/n3/lib/chunkserver.pid")"
check "the new disk has its parts" eval 'has_worked && has_worked'
touch "$work/stop"
check "no call has failed" eval 'wait $busy || ! cat "$work/busy.out"'
