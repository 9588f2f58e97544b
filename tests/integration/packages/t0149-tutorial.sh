#!/bin/bash
# An operator with sudo types the guide's story on machines that have no Cairn yet: each command of docs/guide/tutorial.md, moving-in.md,
# smb.md and second-site.md. Each command must succeed, and print what the page shows. Between them the test checks what the pages promise.
# The stand-ins: a loop device is /dev/sdb, the unit nfs-server only sleeps, smbclient is Windows, and both sites have one subnet.
# `type_until` names what does not run.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0149-tutorial
exec < /dev/null
hosts="n1 n2 n3 web1 old elsewhere g1 g2 b1 b2 b3"
declare -A number=([n1]=11 [n2]=12 [n3]=13 [web1]=21 [old]=22 [elsewhere]=31 [g1]=41 [g2]=42 [b1]=51 [b2]=52 [b3]=53)
. "$lib/machines.sh"
. "$here/reader.sh"

# ---- what the reader has before he begins ----
prepare_tree() {
    rm -f "$tree/etc/apt/apt.conf.d/docker-clean" # it would empty the cache of apt
    echo force-unsafe-io > "$tree/etc/dpkg/dpkg.cfg.d/test"
    add_packages systemd-sysv dbus sudo e2fsprogs python3 openssh-server msmtp-mta rsync smbclient && chroot "$tree" systemctl --quiet disable ssh &&
        add_operator && cp "$packages"/*.deb "$tree/home/lab" || return
    echo "$(address elsewhere) elsewhere.example" >> "$tree/etc/hosts"
    printf 'account default\nhost elsewhere.example\nfrom cairn@example.org\n' > "$tree/etc/msmtprc"
    # The machines reach no mirror.
    chroot "$tree" sh -c 'apt-get install -y -q --download-only /home/lab/cairn-*_*.deb xfsprogs restic samba samba-vfs-modules'
}
declare -A disk_of
show_disk() { on "$1" mknod /dev/sdb b $(stat -c '%Hr %Lr' "${disk_of[$1]}"); } # HOST: it has no udev
plug_disk() { # HOST: the device goes when the test and the mount have ended
    local image=$work/$1.disk device held
    truncate -s 8G "$image" && device=$(losetup --find --show "$image") && exec {held}< "$device" && losetup --detach "$device" && rm "$image" &&
        disk_of[$1]=$device && show_disk "$1"
}
prepare_machines() {
    local host
    # Outside a container, systemd shares the mounts by itself.
    on_each sh -c 'rmdir /mnt/* && echo "127.0.1.1 $(hostname)" >> /etc/hosts && mount --make-rshared /' || return
    for host in n1 n2 n3 b1 b2 b3 old; do plug_disk $host || return; done
    # What Samba recommends would take most of the test's time.
    for host in g1 g2; do echo 'APT::Install-Recommends "false";' > "$(seen $host /etc/apt/apt.conf.d/test)"; done
    on elsewhere sh -c 'usermod -s /bin/sh backup && install -d -o backup /srv/cairn /var/backups/.ssh && systemctl start ssh' &&
        on n1 sh -c 'mkdir -p ~/.ssh && ssh-keygen -q -t ed25519 -N "" -f ~/.ssh/id_ed25519 && ssh-keyscan elsewhere.example > ~/.ssh/known_hosts' &&
        cp "$(seen n1 /root/.ssh/id_ed25519.pub)" "$(seen elsewhere /var/backups/.ssh/authorized_keys)" &&
        cp "$here/mail_sink.py" "$(seen elsewhere /usr/local/bin)" && on elsewhere systemd-run mail_sink.py /var/mail/all
}
prepare_old() {
    printf '[Service]\nExecStart=sleep infinity\n[Install]\nWantedBy=multi-user.target\n' > "$(seen old /etc/systemd/system/nfs-server.service)"
    on old sh -c 'systemctl enable --now nfs-server && mkfs.ext4 -q /dev/sdb && mount /dev/sdb /srv' &&
        LEVELS=20 python3 "$lib/everything.py" "$(seen old /srv/projects)" 500 &&
        on old sh -c 'cd /srv/projects && rm holes/nothing && mkdir ann bob && echo notes > ann/notes.txt && echo draft > bob/thesis.tex &&
            chown -R 1501:1501 ann'
}
check "the packages are built" build_packages
check "a bare Debian" make_tree
check "it gets sudo, ssh and a sendmail" prepare_tree
machines_start
check "disks, a login elsewhere, and a mail server" prepare_machines
check "an old server with files of all kinds" prepare_old
[ $failed_steps -eq 0 ] || exit 1

# ---- docs/guide/tutorial.md ----
open_page tutorial.md
for host in n2 n3; do type_until "'LINE' --disk /mnt/d1"; done
wait_for 10 on n1 cairn health # no person types at once
type_until "cairn health"
check "three servers give three replicas" prints '^replicas 3 ' on n1 cairn status
for host in n1 n2 n3; do check "$host has its chunks on the disk" prints '^xfs$' on $host stat -f -c %T /mnt/d1/cairn/label; done

type_until "quota ls /mnt/cairn/home/bob"
check "Bob sees his quota" grep -E ' 200(\.0)? GiB .*/home/bob$' "$work/said"
fills() { on web1 sudo -u "$1" sh -c 'cd && truncate -s 204799M large && dd if=/dev/zero of=more bs=1M count=2 conv=fsync; rm large more'; }
for user in ann bob; do check "the quota stops $user" prints "dd: .*quota exceeded" fills $user; done

type_until "--monthly 6"
check "the first snapshot follows within seconds" wait_for 30 prints auto- on n1 cairn snapshot ls
type_until "cat thesis.tex'"
check "Bob has his thesis back" prints '^Chapter 1$' on web1 cat /mnt/cairn/home/bob/thesis.tex

# The editor of sudoedit.
{ echo '#!/bin/sh'; block RESTIC_ | cut -f3 | sed -E 's/^([^=]*)=.*/sed -i "s|^\1=.*|&|" "$1"/'; } > "$(seen n1 /usr/local/bin/fill)"
on n1 chmod +x /usr/local/bin/fill
type_until cairn-offsite.timer
restic() { on n1 sh -ac '. /etc/cairn/offsite.env && exec restic "$@"' sh "$@"; }
check "the copy is elsewhere" on elsewhere sh -c 'ls /srv/cairn/snapshots/*'
check "it is complete, and has the thesis" prints '^Chapter 1$' restic dump --tag complete latest /cairn/home/bob/thesis.tex
check "the next one is planned" on n1 systemctl is-active cairn-offsite.timer

mails=$(seen elsewhere /var/mail/all)
has_mail() { grep -E "^admin@example.org Subject: .*$1" "$mails" || ! cat "$mails"; }
type_until "admin@example.org"
type_until "admin@example.org"
for host in n1 n2; do check "the test of $host arrives" has_mail "Test from $host"; done
type_until "cat /mnt/cairn/home/bob/thesis.tex"
check "Bob can write, too" on web1 timeout 30 sudo -u bob dd if=/etc/passwd of=/mnt/cairn/home/bob/more conv=fsync
wait_for 90 has_mail "n3 .* is down"
sed -E 's/^[^ ]* //; s/ .and [0-9]+ more.$//' "$mails" > "$work/subjects"
check "the mail about n3 arrives" shows "$(block Subject: | cut -f1)" "$work/subjects"

type_until --print-url
check "the page is at that address" prints '<title>' nsenter --net="/run/netns/$(net n1)" curl -sSf --noproxy '*' "$(grep ^http "$work/said")"
type_until

# ---- docs/guide/moving-in.md ----
is_equal() { # DIRECTORY: of the old server, to its /srv/projects
    on old rsync -naHAX --checksum --numeric-ids --delete -i /srv/projects/ "$1/" > "$work/differences" && ! grep -a . "$work/differences"
}
open_page moving-in.md
type_until "/srv/projects cairn:/"
check "the copy is equal" is_equal /mnt/cairn/projects
on old sh -c 'cd /srv/projects && echo Chapter > bob/thesis.tex && echo hi > ann/new && chown 1501 ann/new && rm ann/notes.txt'
type_until "--dry-run -v /srv/projects cairn:/projects"
check "the dry run has changed nothing" on web1 grep notes /mnt/cairn/projects/ann/notes.txt
type_until "sync --delete /srv/projects cairn:/projects"
check "it has caught up" is_equal /mnt/cairn/projects
on old sh -c 'cd /srv/projects/ann && touch -r new /tmp/time && echo ho > new && touch -r /tmp/time new'
type_until "--checksum /srv/projects cairn:/projects"
check "that finds a change which kept size and time" on web1 grep ho /mnt/cairn/projects/ann/new
on old sh -c 'echo last words > /srv/projects/bob/last'
type_until "mount /projects"
check "the last pass has left no difference" is_equal /mnt/cairn/projects
check "users have their old path" on web1 grep last /projects/bob/last
on web1 sh -c 'test -e /dev/autofs || sed -i s/,x-systemd.automount// /etc/fstab' # as the page says
pull_plug web1
check "the client boots" boot web1
check "and has that path again" wait_for 30 on web1 grep last /projects/bob/last

type_until /srv/from-cairn
check "the files have left Cairn as they came" is_equal /srv/from-cairn
check "the projects have a snapshot" wait_for 30 on old sh -c 'grep last /mnt/cairn/projects/.snap/auto-*/bob/last'
wait_for 120 has_mail "The cluster is healthy again"
check "the second mail of the tutorial has arrived" has_mail "The cluster is healthy again"
check "two servers send, but the first has not come twice" test "$(grep -c '] WARNING: n3 .* m3$' "$mails")" -le 1

# ---- docs/guide/smb.md ----
smb() { on web1 timeout 60 smbclient "//10.0.0.100/$1" -U ann%secret -c "$2"; } # SHARE COMMANDS
smb_has() { smb "$1" "get $2 /tmp/got" && on web1 grep -x "$3" /tmp/got; }      # SHARE PATH LINE
smb_saves() { # SHARE PATH LINE: and a Linux client has it at once
    local -A mounted_at=([ann]=/mnt/cairn/home/ann [projects]=/projects)
    echo "$3" > "$(seen web1 /tmp/put)" && smb "$1" "put /tmp/put $2" && on web1 timeout 60 sudo -u ann grep -x "$3" "${mounted_at[$1]}/$2"
}
has_version() { smb_has "$1" "$(smb "$1" "allinfo $2" | grep ^@GMT- | sort | sed -n 1p)/$2" "$3"; } # SHARE PATH LINE: the oldest one
open_page smb.md
type_until "add g2"
type_until --smb
for host in g1 g2; do
    { printf '#!/bin/sh\ncat >> "$1" << "END"\n'; block "" | cut -f3; echo END; } > "$(seen $host /usr/local/bin/fill)"
    on $host chmod +x /usr/local/bin/fill
done
type_until "smbpasswd -a ann" <<< $'secret\nsecret'
wait_for 30 on n1 cairn health
type_until "gateway ls"
check "Ann reads a migrated file" smb_has projects ann/new ho
check "she saves it" smb_saves projects ann/new plan
check "and a file in her home" smb_saves ann letter Dear
check "which is hers, and no program" prints '^ann -rw-' on web1 stat -c '%U %A' /mnt/cairn/home/ann/letter
check "she sees a change from Linux" eval 'on web1 sudo -u ann sh -c "cd && echo Sir > letter && echo spoiled > .profile" && smb_has ann letter Sir'
check "she cannot change Bob's project" prints ACCESS_DENIED smb projects "put /tmp/put bob/last"
check "the projects have previous versions" has_version projects ann/new ho
check "so has her home" has_version ann .profile '# ~/.profile: .*'
on web1 sudo -u ann sh -c 'cd && truncate -s 204799M large && head -c 2M /dev/zero > /tmp/more'
check "her quota applies" prints DISK_FULL smb ann "put /tmp/more more"
on web1 sudo -u ann sh -c 'cd && rm large more'
check "g1 hands over" on g1 systemctl restart cairn-gateway
check "g2 serves" wait_for 60 prints ^serving on g2 cairn-gateway status
check "it has her password and her home" wait_for 30 smb_has ann letter Sir
check "and the projects" smb_has projects ann/new plan

# ---- docs/guide/second-site.md ----
disconnect_gateways() { # [--force]
    open_page smb.md
    skip_until "gateway ls"
    type_until "stop cairn-gateway"
    if [ $# = 1 ]; then skip_until /mnt/cairn && type_at gateways "sudo cairn umount $1 /mnt/cairn"; fi
    type_until
    return_to_page second-site.md
}
connect_gateways() { # SERVER
    open_page smb.md
    skip_until samba-vfs-modules
    hosts_of[n1]=$1
    for _ in g1 g2; do type_until --smb; done
    hosts_of[n1]=n1
    return_to_page second-site.md
}
boot_server() { boot "$1" && show_disk "$1" && on "$1" sh -c 'mount /mnt/d1 && systemctl restart cairn-chunkserver'; }

hosts_of+=([servers]="b1 b2 b3" [n1]=b1 [n2]=b2 [n3]=b3)
open_page tutorial.md
type_until "'LINE' --disk /mnt/d1"
type_until "'LINE' --disk /mnt/d1"
wait_for 10 on b1 cairn health
type_until "-r --wait"
hosts_of+=([servers]="n1 n2 n3" [n1]=n1 [n2]=n2 [n3]=n3 [a1]=n1)

open_page second-site.md
type_until "follow 'LINE'"
check "the service makes the first copy" wait_for 180 prints 'complete up to' on b1 cairn mirror status
directory=home/bob
type_until /var/tmp/drill
check "the drill's copy has the thesis" on b1 grep -x 'Chapter 1' /var/tmp/drill/thesis.tex
check "the drill has left the first site writable" smb_saves projects ann/late lost
on web1 sync /projects/ann/late # smbclient does not flush

for host in n1 n2 n3; do pull_plug $host; done
type_until "sudo mount /projects"
disconnect_gateways --force
connect_gateways b1
check "at the second site, Ann has her password and her home" smb_has ann letter Sir
check "she saves a project, which Linux has at its old path" smb_saves projects ann/new moved
check "it has a previous version" has_version projects ann/new plan
check "the quota stops Bob" prints "dd: .*quota exceeded" fills bob

for host in n1 n2 n3; do check "$host is back" boot_server $host; done
wait_for 120 eval '! on n1 cairn health | grep -E "SERVER_DOWN|UNAVAILABLE|HEALTH_ERR"'
has_heard() { on n1 cairn health > "$work/health"; grep MIRROR_READ_ONLY "$work/health"; }
check "the first site hears of the failover" wait_for 180 has_heard
type_until "run --once"
check "what the disaster has lost is in a snapshot" on n1 sh -c 'cairn cat "cairn:/.snap/$(cairn ls cairn:/.snap | grep before-follow)/projects/ann/late" | grep lost'
check "the first site is a healthy standby" gets_well n1
disconnect_gateways
type_until
connect_gateways n1
check "back at the first site, Ann has her work" smb_has projects ann/new moved
check "and the versions from before the disaster" has_version projects ann/new ho
check "Linux and SMB have the same files again" smb_saves projects ann/new back
check "the off-site backup runs again" on n1 systemctl start cairn-offsite
check "it has her work" prints '^back$' restic dump --tag complete latest /cairn/projects/ann/new
check "the second site follows again" on b1 sh -c 'cairn mirror run --once && cairn mirror verify'
for host in n1 b1; do check "$host is well" gets_well $host; done

# ---- the end of docs/guide/moving-in.md ----
return_to_page moving-in.md
type_until
check "the disk is free" on n3 umount /mnt/d1
