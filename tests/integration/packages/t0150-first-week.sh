#!/bin/bash
# P5: an operator with sudo types the commands of docs/guide/disks.md and servers.md, on machines with the packages and systemd. She adds a disk,
# replaces one that has failed, and retires two of five servers that both run metaservers. Two mounts work meanwhile, and no call fails.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0150-first-week
exec < /dev/null
hosts="n1 n2 n3 n4 n5 web1 web2"
declare -A number=([n1]=11 [n2]=12 [n3]=13 [n4]=14 [n5]=15 [web1]=21 [web2]=22)
. "$lib/machines.sh"

check "the packages are built" build_packages
machines_up "$packages" sudo
for host in $hosts; do # outside a container, systemd shares the mounts by itself
    on "$host" sh -c 'useradd ann && echo "ann ALL=NOPASSWD: ALL" > /etc/sudoers.d/ann && echo "127.0.1.1 $(hostname)" >> /etc/hosts && mount --make-rshared /'
done

ann() { on "$1" timeout 400 setpriv --reuid ann --regid ann --init-groups sh -c "$2"; } # HOST COMMAND
guide() { # HOST WORDS EXIT-CODE PATTERN: the guide's command for this host that has these words
    local command; command=$(sed -n "s/^    $1\\$ //p" "$top"/docs/guide/{disks,servers}.md | grep "$2") || { not_ok "the guide has: $2"; return; }
    ann "$1" "$command" > "$work/said" 2>&1
    local code=$?
    sed 's/^/# /' "$work/said"
    if [ $code = "$3" ] && { [ -z "$4" ] || grep -q "$4" "$work/said"; }; then ok "$1\$ $command"; else not_ok "$1\$ $command (exit $code)"; fi
}
says() { on n1 cairn "${@:2}" | grep -E "$1"; } # PATTERN WORDS...
new_disk() { # HOST DIRECTORY
    local image device; image=$(mktemp "$work/disk.XXXXXX")
    truncate -s 4G "$image" && mkfs.ext4 -q "$image" && device=$(losetup --find --show "$image") || return
    on "$1" sh -c "rm -f $device && mknod $device b $(stat -c '%Hr %Lr' "$device") && mkdir -p $2 && mount $device $2"
    losetup --detach "$device" && rm "$image" # both go with the mount
}
found() {
    local host
    new_disk n3 /mnt/d1 && new_disk n3 /mnt/d2 && ann n1 "sudo cairn cluster init --replicas 2 --shards 256" > "$work/line" || return
    for host in n2 n3 n4 n5; do
        ann $host "sudo cairn join $(line_of "$work/line") $([ $host != n3 ] || echo --disk /mnt/d1 --disk /mnt/d2)" || return
    done
    for host in web1 web2; do
        ann n1 "sudo cairn client add $host" > "$work/line" && ann $host "sudo cairn join $(line_of "$work/line") /mnt/cairn" || return
    done
}
check "five servers and two clients" found
check "all is well" wait_for 60 on n1 cairn health
python3 "$here/steady_load.py" "$(seen web1)" "$(seen web2)" "$work/stop" "$work/manifest" > "$work/load.out" 2>&1 &
load=$!
has_chunks() { on n1 cairn disk ls -o json | python3 -c "import json, sys; sys.exit(not any(t['id'] == '$1' and t['chunks'] for t in json.load(sys.stdin)))"; }

on n1 mkdir /mnt/d4
guide n1 "disk add" 7 "no disk is mounted"
check "a disk is mounted" new_disk n1 /mnt/d4
guide n1 "disk add" 0 "chunks *n1.2"
check "it gets data" wait_for 120 has_chunks n1.2

check "n3.2 has data" wait_for 120 has_chunks n3.2
python3 -c "
import fcntl, os, struct
fcntl.ioctl(os.open('$(seen n3 /mnt/d2)', os.O_RDONLY), 0x8004587d, struct.pack('I', 2))  # EXT4_IOC_SHUTDOWN"
check "it fails, and health names it" wait_for 120 says 'DISK_FAILED  n3.2 \(/mnt/d2 on loop.*disk replace n3.2 /mnt/d2$' health
on n1 cairn health | sed 's/^/# /'
guide n3 "disk replace" 7 "refused"
check "it is unmounted" wait_for 60 ann n3 "sudo umount /mnt/d2"
check "another one is mounted" new_disk n3 /mnt/d2
guide n3 "disk replace" 0 "removed *n3.2"
check "all is well again" wait_for 60 on n1 cairn health
check "the new disk gets data" wait_for 120 has_chunks n3.3

check "one of the old servers leads" on n1 cairn meta transfer m2
guide n4 "server retire" 6 "same command on one of: n5"
guide n5 "server retire" 0 "SAFE TO POWER OFF"
has_exited() { [ "$(on "$1" systemctl is-active cairn-chunkserver)" = inactive ]; }
check "a retired chunkserver exits, and systemd leaves it so" wait_for 30 has_exited n3
guide n2 "systemctl disable" 0 ""
pull_plug n2; pull_plug n3
check "without them all is well" wait_for 60 on n1 cairn health
check "three metaservers are up" says '^meta +3/3 up' status
check "the new ones start at each boot" on n5 systemctl is-enabled cairn-metaserver
pull_plug n1
check "the cluster survives the last of the first three" on web1 timeout 60 dd if=/etc/passwd of=/mnt/cairn/late conv=fsync
touch "$work/stop"
check "no call has failed" wait $load
sed 's/^[^#]/# &/' "$work/load.out"
pull_plug web2
check "a client boots" boot web2
check "and reads all that was written" python3 "$here/steady_load.py" --verify "$(seen web2)" "$work/manifest"
