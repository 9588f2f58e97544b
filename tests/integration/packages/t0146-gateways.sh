#!/bin/bash
# A single gateway with the sample files. A tree goes in and out by SMB, NFS and S3. In the middle of each way the leader and a
# chunkserver are killed. The gateways see the changes and the locks of another mount, and serve nothing without their own.
# A forged handle of NFS reaches all of the gateway's export, and nothing outside.
# Debian's rclone serves no S3: RCLONE names one from 1.65 on, or else micromamba installs one.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0146-gateways
hosts="n1 n2 n3 gw pc"
declare -A number=([n1]=11 [n2]=12 [n3]=13 [gw]=21 [pc]=22)
. "$lib/machines.sh"
[ -n "${RCLONE:-}" ] || check "rclone (or set RCLONE)" micromamba create -q -y -p "$work/conda" -c conda-forge rclone
check "the packages are built" build_packages
check "a bare Debian 12" make_tree
check "install" install "$packages" systemd-sysv dbus samba samba-vfs-modules nfs-ganesha nfs-ganesha-vfs smbclient libnfs13 s3cmd
chroot "$tree" systemctl --quiet disable smbd nmbd samba-ad-dc nfs-ganesha
chroot "$tree" systemctl --quiet mask run-rpc_pipefs.mount var-lib-nfs-rpc_pipefs.mount # the kernel may have no NFS
cp "${RCLONE:-$work/conda/bin/rclone}" "$here"/nfs_{client,forge}.py "$tree/usr/local/bin"
mkdir "$tree/tree" && cp -r "$top"/{common,docs,tools} "$tree/tree" && head -c 70M /dev/urandom > "$tree/tree/größer als ein Chunk"
machines_start
check "three servers" make_cluster n1 n2 n3
check "gw mounts its export" add_client n1 gw --only /gateway
check "pc mounts the whole cluster" add_client n1 pc

check "the gateways are set up" on gw sh -ex << 'E'
useradd -u 1500 ann
sed -i '/ cairn /s/_netdev/&,dirsync/' /etc/fstab
install -d -o ann -g ann /mnt/cairn/shared
cp /usr/share/cairn/smb.conf /etc/samba/smb.conf
printf 'secret\nsecret\n' | smbpasswd -s -a ann
sed 's|192.0.2.0/24|10.0.0.0/24|' /usr/share/cairn/ganesha.conf > /etc/ganesha/ganesha.conf
for unit in smbd nfs-ganesha; do install -Dm644 -t /etc/systemd/system/$unit.service.d /usr/share/cairn/needs-cairn.conf; done
useradd --system cairn-s3
install -d -o cairn-s3 /mnt/cairn/buckets
printf '%s\n' "RCLONE_AUTH_KEY='\"ann,secret\"'" RCLONE_ADDR=:9000 > /etc/cairn/s3.env
cp /usr/share/cairn/cairn-s3.service /etc/systemd/system
systemctl daemon-reload
systemctl enable smbd nfs-ganesha cairn-s3
E
pull_plug gw
check "they start at a boot" boot gw

smb() { on pc smbclient //10.0.0.21/shared -U ann%secret -t 60 -c "prompt; recurse; $1"; } # Windows waits 60 s, too
nfs() { on pc nfs_client.py 'nfs://10.0.0.21/shared?version=4&uid=1500&gid=1500' "$@"; }
s3() { on pc s3cmd -q --no-ssl --host{,-bucket}=10.0.0.21:9000 --region=us-east-1 --access_key=ann --secret_key="${secret:-secret}" "$@"; }
exported=/mnt/cairn/gateway # on pc
declare -A place=([smb]=$exported/shared/smb [nfs]=$exported/shared/nfs [s3]=$exported/buckets/bucket)
smb_put() { smb "mkdir smb; cd smb; lcd /tree; mput *"; }
nfs_put() { nfs put /tree /nfs; }
s3_put() { s3 mb s3://bucket && s3 put -r /tree/ s3://bucket/; }
smb_get() { on pc mkdir /out && smb "cd smb${1:-}; lcd /out; mget *"; } # [/DIRECTORY]
nfs_get() { nfs get "/nfs${1:-}" /out; }
s3_get() { on pc mkdir /out && s3 get -r "s3://bucket${1:-}/" /out/; }

on pc sh -c "echo data > $exported/shared/locked && chown 1500 $exported/shared/locked"
check "SMB answers" wait_for 60 smb ls
check "NFS answers" wait_for 150 nfs put /srv /empty
check "S3 answers" wait_for 60 s3 ls
secret=wrong check "but not to a wrong key" prints 403 s3 ls
[ $failed_steps -eq 0 ] || exit 1

forge() { on pc sh -c "echo contents > $1 && chown 1500 $1 && sync $1" && on pc nfs_forge.py 10.0.0.21 $exported/shared "$1"; } # FILE
check "a forged handle reads beside the share" prints '^contents$' forge $exported/beside
check "but not outside the export" prints '^status 70$' forge /mnt/cairn/outside # NFS4ERR_STALE

pid_of() { cat "$groups/$(net "$1")/system.slice/cairn-$2.service/cgroup.procs"; } # HOST DAEMON: as seen from outside
# under_fire DIRECTORY COMMAND...: when the command has begun to fill the directory, two daemons die. They stay dead until it ends.
for host in n1 n2 n3; do
    on $host sh -c 'cd /etc/systemd/system && mkdir cairn-.service.d && printf "[Service]\nRestart=no\n" > cairn-.service.d/test.conf && systemctl daemon-reload'
done
under_fire() {
    local leader copy code=0
    gets_well n1 || return
    leader=n$(on n1 cairn status -o json | python3 -c 'import json, sys; print(json.load(sys.stdin)["meta"]["leader"])')
    local victims=($(pid_of "$leader" metaserver) $(pid_of n2 chunkserver))
    "${@:2}" & copy=$!
    until compgen -G "$(seen pc "$1")/*" > /dev/null || ! kill -0 $copy; do sleep 0.01; done
    [ ${#victims[@]} = 2 ] && kill -9 "${victims[@]}" && kill -0 $copy || code=1
    wait $copy || code=1
    on "$leader" systemctl start cairn-metaserver && on n2 systemctl start cairn-chunkserver && return $code
}
forget_pages() { drop_pages "$(seen gw)${1#"$exported"}"; }
sees() { on pc rm -rf /out && "$1_get" /docs/guide && on pc diff -r /out "${place[$1]}/docs/guide"; }
for way in smb nfs s3; do
    check "$way: a tree goes in while servers die" under_fire "${place[$way]}" ${way}_put
    check "$way: it is equal on another mount" on pc diff -r /tree "${place[$way]}"
    on pc rm -rf /out
    forget_pages "${place[$way]}"
    check "$way: it comes out while servers die" under_fire /out ${way}_get
    check "$way: and is equal" on pc diff -r /tree /out
    sees $way > /dev/null 2>&1
    on pc sh -c "cd ${place[$way]}/docs/guide && echo more >> deploy.md && echo new > new && mv new security.md && mv semantics.md moved"
    check "$way: it shows the changes of another mount" wait_for "$([ $way = s3 ] && echo 10 || echo 0)" sees $way
done

coproc python3 -c 'import fcntl, sys; f = open(sys.argv[1], "r+"); fcntl.lockf(f, fcntl.LOCK_EX); print(flush=True); input()' "$(seen pc $exported)/shared/locked"
holder=$COPROC_PID
read -r -u "${COPROC[0]}"
check "a lock on another mount stops a reader by SMB" prints LOCK_CONFLICT smb "get locked /tmp/locked"
check "and a lock by NFS" prints DENIED nfs lock /locked
echo >&"${COPROC[1]}"
wait "$holder"
check "after the unlock SMB reads" smb "get locked /tmp/locked"
check "and NFS locks" nfs lock /locked

version() { smb "allinfo locked" | grep -oE '@GMT-[0-9.-]+' | sort | sed -n 1p | grep .; }
check "a schedule" on n1 cairn snapshot schedule cairn:/gateway/shared --weekly 2
check "SMB lists a previous version" wait_for 60 version
on pc sh -c "echo newer > $exported/shared/locked"
check "it can be fetched" smb "get $(version)/locked /tmp/previous"
check "and has the old contents" on pc grep -x data /tmp/previous

check "the mount is stopped" on gw systemctl stop mnt-cairn.mount
check "and so are the gateways" on gw sh -c '! systemctl is-active smbd nfs-ganesha cairn-s3'
