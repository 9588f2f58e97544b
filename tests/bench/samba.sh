#!/bin/bash
# SMB speed of one Samba with the sample smb.conf, on a gateway's mount of Cairn and on a local disk. The client is smbclient.
#   tests/bench/samba.sh [BUILD]      SIZE_MIB=512  FILES=1000 (of 16 KiB)  RUNS=3
# All runs on this machine, with two replicas. As with a desktop's copy, nothing is synced. Needs root, samba, samba-vfs-modules and smbclient.
bench=$(cd "$(dirname "$0")" && pwd)
[ -n "${HAS_OWN_NETWORK:-}" ] || HAS_OWN_NETWORK=1 exec "$bench/../lib/own_network.sh" bash "$0" "$@"
CAIRN_BUILD=$(cd "${1:-$bench/../../build/release}" && pwd)
. "$bench/../lib/integration.sh"
begin samba
size=${SIZE_MIB:-512} files=${FILES:-1000}

cluster_up --meta 3 --chunk 3
"$cairn" umount "$M" > /dev/null && "$cairn" mount "$D" "$M" -o dirsync || exit 1
mkdir -p "$work"/{samba,local/shared,source/small} "$M/shared"
{
    sed '/^\[shared\]/,$d' "$top/packaging/gateways/smb.conf"
    printf 'use mmap = no\nlog file = %s\n' "$work/samba/log"
    printf "%s = $work/samba\n" 'private dir' 'ncalrpc dir' {lock,state,cache,pid}' directory'
    for place in "cairn $M" "local $work/local"; do
        sed -n "s|^\[shared\]|[${place% *}]|; s|/mnt/cairn|${place#* }|; /^\[${place% *}\]/,\$p" "$top/packaging/gateways/smb.conf"
    done
} > "$work/smb.conf"
printf 'bench\nbench\n' | smbpasswd -c "$work/smb.conf" -s -a root > /dev/null
smb() { smbclient -s "$work/smb.conf" -U root%bench -t 600 "//127.0.0.1/$1" -c "prompt; recurse; $2" > "$work/said" 2>&1 && ! grep NT_STATUS "$work/said" >&2; } # SHARE COMMANDS
smbd -s "$work/smb.conf" -D
trap 'kill "$(cat "$work/samba/smbd.pid")"; finish' EXIT
wait_for 30 smb cairn ls || { not_ok "Samba answers"; exit 1; }
head -c "${size}M" /dev/urandom > "$work/source/large"
head -c $((files * 16384)) /dev/urandom | split -b 16384 -a 4 - "$work/source/small/"

rate() { # AMOUNT SHARE COMMANDS
    local begun=${EPOCHREALTIME/./}
    smb "$2" "$3" || { not_ok "$3"; exit 1; }
    printf ' %14d' $(($1 * 1000000 / (${EPOCHREALTIME/./} - begun)))
}
printf '%-6s %14s %14s %14s %14s %6s\n' share 'write MiB/s' 'read MiB/s' 'write files/s' 'read files/s' load
for run in $(seq "${RUNS:-3}"); do
    for share in cairn local; do
        directory=$([ $share = cairn ] && echo "$M" || echo "$work/local")/shared
        printf '%-6s' $share
        rate "$size" $share "put $work/source/large large"
        sync "$directory/large" && drop_pages "$directory"
        rate "$size" $share "get large /dev/null"
        rate "$files" $share "lcd $work/source; mput small"
        mkdir "$work/out" && sync "$directory"/small/* && drop_pages "$directory"
        rate "$files" $share "lcd $work/out; mget small"
        printf ' %6s\n' "$(cut -d' ' -f1 /proc/loadavg)"
        diff -r "$work/source/small" "$work/out/small" > /dev/null || not_ok "run $run reads what it wrote"
        rm -r "$work/out" "$directory"/{large,small}
    done
done
