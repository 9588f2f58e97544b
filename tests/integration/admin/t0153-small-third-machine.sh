#!/bin/bash
# Two servers and a small machine that joins with --metadata-only. It gets no file data, and gives the leadership away. The cluster
# survives the loss of a server. Maintenance, a change of the key and retirement work for all three.
. "$(dirname "$0")/../../lib/small_machines.sh"
begin_machines t0153-small-third-machine
new_disk() { mkdir -p "$1" && mount -t tmpfs -o mode=755,size=4g disk "$1"; }
small() { # HOST
    mkdir -p "$work/$1/etc" "$D/$1" "/mnt/$1.system" && mount -t tmpfs -o mode=755,size=450m,uid=cairn system "/mnt/$1.system" &&
        ln -s "/mnt/$1.system" "$work/$1/lib" &&
        ip address add "$(address "$1")/32" dev lo && ln -s "$work/$1/lib/metaserver.log" "$D/$1/log"
}
join() { on "$1" cairn join "$line" --address "$(address "$1")" "${@:2}"; }
check "two servers" servers_up n1 n2
small n3
refuse "a small system disk gets no data" 7 "only for quorum: --metadata-only" on n3 cairn join "$line" --address "$(address n3)"
check "the refusal has left no key" on n3 test ! -e /etc/cairn/key
echo "$(address n3) third.test" > "$work/hosts" && mount --bind "$work/hosts" /etc/hosts
check "it joins for the metadata, by a DNS name" on n3 cairn join "$line" --address third.test --metadata-only
check "the cluster knows its IP address" says "^m3 .*$(address n3):" meta ls
check "three vote, two have data" eval "says '^meta +3/3 up' status && says ' 2/2 servers up' status"
check "it is listed by name" eval "wait_for 10 says '^n3 .* metadata-only' server ls && says '^m3 .* n3$' meta ls"
check "upgrade counts three machines" says '\b3 of 3 servers' upgrade
refuse "it has nothing to drain" 3 "is a metadata-only server" on n1 cairn server drain n3
refuse "a server with disks does not become one" 7 "has a disk in the cluster" on n2 cairn join "$line" --address "$(address n2)" --metadata-only

check "it can lead" on n1 cairn meta transfer m3
check "but gives that away" wait_for 30 eval "grep leader.yield '$D/n3/log' && says '^m[12] .* leader' meta ls"

check "it goes into maintenance" on n1 timeout 60 cairn server maintenance n3 --wait
refuse "then no server may" 7 "m3 is in maintenance" on n1 cairn server maintenance n2
power_off n3
on n1 cairn meta transfer m1 > /dev/null; on n1 cairn meta transfer m2 > /dev/null
check "a new leader knows its name, and why it is away" wait_for 30 eval "on n1 cairn health > '$work/said' && grep 'MAINTENANCE.* n3' '$work/said'"
check "it starts again without options, and stays small" eval "join n3 | grep 'is metadata-only'"
check "its maintenance ends" on n1 timeout 60 cairn server maintenance n3 --off --wait
check "a server goes into maintenance" on n1 timeout 60 cairn server maintenance n2 --wait
refuse "then it may not" 7 "m2 is in maintenance" on n1 cairn server maintenance n3
on n1 cairn server maintenance n2 --off > /dev/null
check "the key is changed" on n1 timeout 60 cairn key change --yes
check "it has the new one" on n3 cairn status
line=$(on n3 cairn token 2> /dev/null | line_of)

transfer_often() { for to in m1 m2 m1 m2 m1 m2 m1; do on n1 cairn meta transfer $to; done; wait_for 20 on n1 cairn health; }
check "planned leadership transfers raise no warning" transfer_often

power_off n2
check "without one server a file is written" on n1 timeout 60 cairn cp /etc/passwd cairn:/file
check "the server returns, by a command without its disks" join n2
check "all is well" eval "wait_for 60 on n1 cairn health || on n1 cairn health"

mkdir /run/sbin{,.work} && touch /run/sbin/mount.cairn && chmod +x /run/sbin/mount.cairn &&
    mount -t overlay -o lowerdir=/usr/sbin,upperdir=/run/sbin,workdir=/run/sbin.work sbin /usr/sbin
mount_twice="cairn mount /etc/cairn /mnt/here --at-boot"
check "a server mounts, also at each boot" on n1 sh -c "$mount_twice && $mount_twice && cmp /etc/passwd /mnt/here/file && cairn umount /mnt/here"
check "by one line, which waits for its daemons" test "$(grep -c '^/etc/cairn /mnt/here cairn .*after=cairn-chunkserver' /etc/fstab)" = 1

refuse "it is not retired without a successor" 7 "join --metadata-only" on n1 cairn server retire n3
power_off n3
small n4
check "another small machine joins" eval "join n4 --metadata-only | grep 'server retire'"
check "the dead one is retired" says "^n3: SAFE TO POWER OFF" server retire n3
new_disk /mnt/n4
check "its successor gets a disk" join n4 --disk /mnt/n4
check "and is a server like the others" eval "says '^meta +3/3 up' status && wait_for 10 eval '! says true meta ls -o json | grep metadata_only'"
check "it can become small again" eval "on n1 timeout 60 cairn server drain n4 --yes --wait; on n1 cairn server remove n4 && join n4 --metadata-only"
check "and the cluster knows" wait_for 10 says '^n4 .* metadata-only' server ls
check "the metadata is sound" on n1 cairn fsck
