#!/bin/bash
# A listing through Samba, on a mount that is far from the leader. Each file has the attribute that Samba gives it.
#   tests/bench/samba-listing.sh [BUILD]      TRIP=2 (ms)  FILES=10000
bench=$(cd "$(dirname "$0")" && pwd)
CAIRN_BUILD=$(cd "${1:-$bench/../../build/release}" && pwd)
. "$bench/../lib/integration.sh"
begin samba-listing
. "$lib/rig.sh"
. "$bench/far.sh"
rig_up
mkdir "$work/samba"
{
    printf '[global]\nlog file = %s\n' "$work/samba/log"
    printf "%s = $work/samba\n" 'private dir' 'ncalrpc dir' {lock,state,cache,pid}' directory'
    printf '[share]\npath = %s\nread only = no\n' "$M"
} > "$work/smb.conf"
printf 'bench\nbench\n' | smbpasswd -c "$work/smb.conf" -s -a root > /dev/null
smb() { on u1 smbclient -s "$work/smb.conf" -U root%bench -t 600 //127.0.0.1/share -c "$1"; }
on u1 smbd -s "$work/smb.conf" -D && wait_for 30 smb "mkdir many; put $work/smb.conf first" || exit 1
python3 - "$M" "${FILES:-10000}" << 'P'
import os, sys
value = os.getxattr(f'{sys.argv[1]}/first', 'user.DOSATTRIB')
for n in range(int(sys.argv[2])):
    with open(f'{sys.argv[1]}/many/file{n}', 'w') as file:
        os.setxattr(file.fileno(), 'user.DOSATTRIB', value)
P
wait_for 30 "$cairn" umount "$M" && on u1 "$build/fuse/cairn-mount" "$metas" "$M" || exit 1
far "${TRIP:-2}"
for which in first second; do
    TIMEFORMAT="the $which listing: %1R s"
    time smb 'ls many/*' | grep -c ' file'
done
kill "$(cat "$work/samba/smbd.pid")"
