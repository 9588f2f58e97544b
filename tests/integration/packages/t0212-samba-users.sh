#!/bin/bash
# A desktop's user behind a real Samba: the quota is exact and shows as the size of the share, and the audit log names the user.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0212-samba-users
export CAIRN_CLUSTER=$D CAIRN_DEV=$D PATH=$PATH:/usr/sbin
command -v smbd > /dev/null && command -v smbclient > /dev/null || { echo "ok $test_name # skipped: needs samba and smbclient"; exit 0; }
user=games gateway=$work/gateway
mkdir "$gateway" "$work/samba" && chmod 755 "$work"
trap 'code=$?; pkill -f "smbd.*$work/smb.conf"; "$cairn" umount --force "$gateway" > /dev/null 2>&1; (exit $code); finish' EXIT
{
    echo "[global]"
    for name in private lock state cache pid; do echo "$name directory = $work/samba"; done | sed 's/^private directory/private dir/'
    printf '%s\n' "ncalrpc dir = $work/samba/rpc" "log file = $work/samba/log" "smb ports = 445" "[shared]" "path = $gateway/shared" "read only = no"
} > "$work/smb.conf"
smb() { smbclient //127.0.0.1/shared -s /dev/null -U $user%secret -t 60 -c "$1"; }
three_writers_fill() {
    head -c 30M /dev/zero > "$work/large"
    smb "iosize 65536; put $work/large a" > "$work/a" 2>&1 &
    smb "iosize 65536; put $work/large b" > "$work/b" 2>&1 &
    setpriv --reuid $user --regid $user --clear-groups dd if=/dev/zero of="$M/shared/c" bs=64k count=500 conv=fsync 2> /dev/null
    wait
    sync "$gateway"/shared/* && grep DISK_FULL "$work"/[ab] && "$cairn" du --users -o json | grep -B4 -A8 "\"$user\"" | grep "\"bytes\": $((20 << 20)),"
}

few_shards 32 --meta 3 --chunk 2
cluster_up
check "the gateway mounts" "$cairn" mount "$D" "$gateway" -o name=gateway1,sync_metadata
install -d -o $user "$gateway/shared"
printf 'secret\nsecret\n' | smbpasswd -c "$work/smb.conf" -s -a $user > /dev/null
smbd -D -s "$work/smb.conf"
check "Samba answers" wait_for 60 smb ls
check "the user gets a quota" "$cairn" quota set --user $user --size 20M
check "which is the size of the share" eval 'smb ls | grep "20480 blocks of size 1024"'
check "two desktops and a mount stop at the limit exactly" three_writers_fill

check "the audit log is turned on" "$cairn" config set audit_size 1M
check "a user moves a file on a mount" setpriv --reuid $user --regid $user --clear-groups mv "$M/shared/c" "$M/shared/first"
check "the leader is killed" "$cairn" dev kill "m$(status_value meta.leader)"
check "and on a desktop" smb "rename first second"
"$cairn" audit cairn:/shared/second > "$work/events"
check "the log names the user and host of the first" grep -E "$user on $(hostname) +rename +/shared/c -> /shared/first" "$work/events"
check "and of the second" grep -E "$user on gateway1 +rename +/shared/first -> /shared/second" "$work/events"
