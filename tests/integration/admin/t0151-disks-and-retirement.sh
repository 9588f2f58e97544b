#!/bin/bash
# disk add, disk replace and server retire where things go wrong: each refuses what would do harm, and goes on after an interruption.
# t0150 has the plain way, with the packages.
. "$(dirname "$0")/../../lib/small_machines.sh"
begin_machines t0151-disks-and-retirement
check "four servers" servers_up n1 n2 n3 n4
mkdir "$work/files" && for n in $(seq 60); do head -c 50K /dev/urandom > "$work/files/$n"; done
check "files with one replica" on n1 sh -c "cairn mkdir cairn:/one && cairn replicas set 1 cairn:/one && cairn cp -r '$work/files' cairn:/one/files"
refuse "without the key, a command says what helps" 4 "with sudo$" on n1 setpriv --reuid 65534 cairn status
refuse "a policy names its range" 2 "expected 1s to 7d" on n1 cairn config set down_out 1ms
check "and its default" says '= 10m$' config set down_out --default
check "which the list shows" says '^down_out +10m +10m$' config ls
check "a quota says its use" says '^/one: 2.9 MiB of 47.6 MiB$' quota set cairn:/one --size 50MB

mkdir /mnt/n1/more
refuse "a disk is not added twice" 7 "same file system as n1" on n1 cairn disk add /mnt/n1/more
mkdir /mnt/unmounted && echo "/dev/sdz /mnt/unmounted xfs nofail" >> /etc/fstab
new_disk /mnt/closed/disk && chmod 700 /mnt/closed
new_disk /run/user/disk
for words in "disk add" "join $line --address $(address n1) --disk" "cluster init --address $(address n1) --disk"; do
    refuse "${words%% *}: not the system disk" 7 "no disk is mounted at /usr, which is on the system disk" on n1 cairn $words /usr
    refuse "${words%% *}: nor a disk whose mount has failed" 7 "no disk is mounted" on n1 cairn $words /mnt/unmounted
    refuse "${words%% *}: nor one that the daemon may not enter" 7 "cannot access" on n1 cairn $words /mnt/closed/disk
    mkdir -p /run/systemd/system
    refuse "${words%% *}: nor one that its unit hides" 7 "ProtectHome" on n1 cairn $words /run/user/disk
    rmdir /run/systemd/system
done
refuse "a data directory is no mount point" 7 "is the data directory of a disk" on n1 cairn join "$line" --address "$(address n1)" --disk /mnt/n1/cairn
refuse "join takes no disk twice" 7 "same file system as /mnt/n1" on n1 cairn join "$line" --address "$(address n1)" --disk /mnt/n1 --disk /mnt/n1/more
new_disk /mnt/b
mount -o remount,size=4k /mnt/b
refuse "nor a full one" 1 "No space left" on n1 cairn disk add /mnt/b
mount -o remount,size=600m /mnt/b
nft "add table inet wall; add chain inet wall in { type filter hook input priority 0; }; add rule inet wall in tcp dport 7102 reject"
refuse "nor behind a closed port" 5 "open that port on this machine" on n1 cairn disk add /mnt/b
nft delete table inet wall
check "then it is added, at that port" says :7102 disk add /mnt/b
check "once more changes nothing" on n1 cairn disk add /mnt/b
check "five disks" says ' 5/5 disks up' status
new_disk /mnt/b
refuse "a disk was swapped under the daemon" 7 "restart cairn-chunkserver" on n1 cairn disk replace n1.2 /mnt/b
umount /mnt/b

new_disk /mnt/c
refuse "a disk is replaced on its own server" 7 "this machine is n2" on n2 cairn disk replace n1 /mnt/c
refuse "and not by itself" 7 "still in use" on n1 cairn disk replace n1 /mnt/n1
refuse "its path is not its name" 2 "specify the old disk by its name, n1" on n1 cairn disk replace /mnt/n1/cairn /mnt/c
interrupt() { # PATTERN COMMAND...: kills it when it has said that
    "${@:2}" > "$work/said" 2>&1 &
    wait_for 60 grep "$1" "$work/said" && kill -9 $! || ! cat "$work/said"
}
on n1 cairn config set background_bandwidth 1K > /dev/null
check "the replacement of a working disk is interrupted" interrupt ^draining on n1 cairn disk replace n1 /mnt/c
on n1 cairn config set background_bandwidth --default > /dev/null
check "and goes on" on n1 timeout 120 cairn disk replace n1 /mnt/c
check "the old disk is free" wait_for 30 umount /mnt/n1

new_disk /mnt/e
check "a new disk gets no number that was used" says 'n1\.4 .*:7104' disk add /mnt/e

new_disk /mnt/f
kill -9 "$(cat "$work/n4/lib/chunkserver.pid")"
check "a server that has just failed is not taken for a closed port" on n1 cairn disk add /mnt/f
check "that server is back" wait_for 30 on n4 cairn disk add /mnt/n4
check "and in sync" wait_for 60 on n1 cairn health

new_disk /mnt/g && new_disk /mnt/h
mkdir /mnt/cairn && on n1 sh -c 'cairn mount /etc/cairn /mnt/cairn && mkdir -m 777 /mnt/cairn/inside
    cairn disk add /mnt/cairn/inside; umount /mnt/cairn' > "$work/said" 2>&1
check "a directory of the cluster is no disk" grep "no disk is mounted" "$work/said"
check "root's backup leaves the directory to the timer" on n1 sh -c 'cairn meta backup /var/lib/cairn/new && [ "$(stat -c %U /var/lib/cairn/new)" = cairn ]'
check "a further disk" says 'n1\.6 ' disk add /mnt/g
sed -i '\,/mnt/g/,d' "$work/n1/etc/chunkserver.conf" && kill -HUP "$(cat "$work/n1/lib/chunkserver.pid")"
check "is forgotten" wait_for 30 on n1 cairn disk forget n1.6 --data-loss --yes
check "and no longer listed" wait_for 60 eval '! says "n1\.6" disk ls'
check "a new disk does not get its number" says 'n1\.7 .*:7107' disk add /mnt/h

check "n2 has data" wait_for 60 has_chunks n2
kill "$(cat "$work/n2/lib/chunkserver.pid")"
check "its chunkserver has stopped" wait_for 30 says UNAVAILABLE health
new_disk /mnt/d
refuse "a disk with a last copy is not replaced" 7 "only good copy" on n2 cairn disk replace n2 /mnt/d
refuse "nor is its server retired" 7 "a check has failed" on n4 cairn server retire n2
chown root /mnt/n2/cairn/label
refuse "the log names a wrong owner" 1 "is owned by root, but the daemon runs as cairn" on n2 cairn disk add /mnt/n2
chown cairn /mnt/n2/cairn/label && chown root /mnt/n2/cairn/table
refuse "also after a run as root" 1 "table is owned by root" on n2 cairn disk add /mnt/n2
chown cairn /mnt/n2/cairn/table && find /mnt/n2/cairn/1-* -type f -exec chown root {} +
check "a disk starts with chunks of root" wait_for 30 on n2 cairn disk add /mnt/n2
on n1 timeout 5 cairn cp -r cairn:/one/files "$work/denied" > /dev/null 2>&1
check "and fails when it cannot open one" wait_for 10 says 'DISK_FAILED +n2' health
chown -R cairn /mnt/n2/cairn
check "the disk is back" wait_for 30 on n2 cairn join "$line" --address "$(address n2)" --disk /mnt/n2
check "and all is well" wait_for 60 on n1 cairn health

refuse "two servers cannot keep three metaservers" 7 "too few running servers" on n4 cairn server retire n2 n3
refuse "a machine takes no second metaserver" 7 "on one of: n4$" on n1 cairn server retire n3
on n3 cairn offsite done > /dev/null && on n3 cairn client add web-n3 --watch --print-key > /dev/null
check "the plan names the duties that end" eval "on n4 cairn server retire n3 --dry-run | grep -Pzo 'off-site backup, made by n3.*\n.*the dashboard'"
check "and not those of others" eval "on n4 cairn server retire n2 --dry-run > '$work/said' && ! grep 'The following will stop' '$work/said'"
check "a retirement is interrupted at four metaservers" interrupt "4 voting metaservers" on n4 cairn server retire n3
check "another machine finishes it" says "n3: SAFE TO POWER OFF" server retire n3
check "the chunkserver says why it ends" wait_for 30 grep -Pzo '(?s)target.removed.* stop clean=yes' "$work/n3/lib/chunkserver.log"
stays_out() { on n3 timeout 20 setpriv --reuid cairn cairn-chunkserver --config /etc/cairn/chunkserver.conf > "$work/said" 2>&1 && grep target.removed "$work/said"; }
check "it stays out at its next start" wait_for 10 stays_out
check "it can join again" on n3 cairn join "$line" --address "$(address n3)" --disk /mnt/n3
check "and take a metaserver, though its old one still runs" eval "on n3 timeout 120 cairn server retire n2 > '$work/said'"
check "with no advice for the way by hand" eval "! grep -E 'start it there|Stop the removed' '$work/said'"
power_off n2
check "three metaservers are up" says '^meta +3/3 up' status
check "each file is equal" on n1 sh -c "cairn cp -r cairn:/one/files '$work/back' && diff -r '$work/files' '$work/back'"
check "one metaserver is removed by hand" on n1 cairn meta remove m5 --yes
refuse "two do not become one" 7 "only 2 metaservers are voting" on n3 cairn server retire n4

mkdir -p "$work"/n5/{etc,lib} && chown cairn "$work/n5/lib" && ip address add "$(address n5)/32" dev lo
for n in $(seq 17); do new_disk "/mnt/many$n"; done
check "a server joins with 17 disks" on n5 cairn join "$line" --address "$(address n5)" --disk=/mnt/many{1..17}

# S24: n6 is reinstalled, and the operator types `cluster init` instead of `join`.
mkdir -p "$work"/n6/{etc,lib} && chown cairn "$work/n6/lib" && ip address add "$(address n6)/32" dev lo && new_disk /mnt/n6
check "a sixth server" on n6 cairn join "$line" --address "$(address n6)" --disk /mnt/n6
power_off n6 && rm -r "$work"/n6/{etc,lib}/*
check "is reinstalled" wait_for 30 says 'SERVER_DOWN +n6' health
refuse "init takes no disk of another cluster" 7 "has data of cluster" on n6 cairn cluster init --shards 64 --address "$(address n6)" --disk /mnt/n6
check "init without that disk" on n6 cairn cluster init --shards 64 --address "$(address n6)"
refuse "join then keeps the disk's data" 0 "keeps its existing data" on n6 cairn join "$line" --address "$(address n6)" --disk /mnt/n6
new_disk /mnt/other && cp -a "$work"/n6/lib/chunks.* /mnt/other/cairn
check "a server is removed by hand" eval 'on n1 timeout 60 cairn server drain n6 --wait --yes && on n1 cairn server remove n6'
is_out() { on n6 timeout 20 setpriv --reuid cairn cairn-chunkserver --config /etc/cairn/chunkserver.conf > "$work/said" 2>&1 && grep target.removed "$work/said"; }
check "and stays out at its next start" wait_for 30 is_out
check "until it joins again" on n6 cairn join "$line" --address "$(address n6)" --disk /mnt/n6
refuse "a disk of another cluster is not added" 7 "has data of cluster" on n6 cairn disk add /mnt/other
refuse "nor does a server join with it" 7 "has data of cluster" on n6 cairn join "$line" --address "$(address n6)" --disk /mnt/other
