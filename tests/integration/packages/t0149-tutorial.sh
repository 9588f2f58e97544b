#!/bin/bash
# An operator with sudo types each command of docs/guide/tutorial.md and moving-in.md, on machines that have no Cairn yet. Each command
# must succeed, and print what the page shows. Between them the test checks what the pages promise.
# Two things are stand-ins: a loop device is /dev/sdb, and the unit nfs-server only sleeps. `type_until` names what does not run.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0149-tutorial
exec < /dev/null
hosts="n1 n2 n3 web1 old elsewhere"
declare -A number=([n1]=11 [n2]=12 [n3]=13 [web1]=21 [old]=22 [elsewhere]=31)
. "$lib/machines.sh"
. "$here/reader.sh"

# ---- what the reader has before he begins ----
prepare_tree() {
    rm -f "$tree/etc/apt/apt.conf.d/docker-clean" # it would empty the cache of apt
    echo force-unsafe-io > "$tree/etc/dpkg/dpkg.cfg.d/test"
    add_packages systemd-sysv dbus sudo e2fsprogs python3 openssh-server msmtp-mta rsync && chroot "$tree" systemctl --quiet disable ssh &&
        add_operator && cp "$packages"/*.deb "$tree/home/lab" || return
    echo "$(address elsewhere) elsewhere.example" >> "$tree/etc/hosts"
    printf 'account default\nhost elsewhere.example\nfrom cairn@example.org\n' > "$tree/etc/msmtprc"
    # The machines reach no mirror.
    chroot "$tree" sh -c 'apt-get install -y -q --download-only /home/lab/cairn-*_*.deb xfsprogs restic'
}
plug_disk() { # HOST: the device goes when the test and the mount have ended
    local image=$work/$1.disk device held
    truncate -s 8G "$image" && device=$(losetup --find --show "$image") && exec {held}< "$device" && losetup --detach "$device" && rm "$image" &&
        on "$1" mknod /dev/sdb b $(stat -c '%Hr %Lr' "$device")
}
prepare_machines() {
    local host
    # Outside a container, systemd shares the mounts by itself.
    on_each sh -c 'rmdir /mnt/* && echo "127.0.1.1 $(hostname)" >> /etc/hosts && mount --make-rshared /' || return
    for host in n1 n2 n3 old; do plug_disk $host || return; done
    on elsewhere sh -c 'usermod -s /bin/sh backup && install -d -o backup /srv/cairn /var/backups/.ssh && systemctl start ssh' &&
        on n1 sh -c 'mkdir -p ~/.ssh && ssh-keygen -q -t ed25519 -N "" -f ~/.ssh/id_ed25519 && ssh-keyscan elsewhere.example > ~/.ssh/known_hosts' &&
        cp "$(seen n1 /root/.ssh/id_ed25519.pub)" "$(seen elsewhere /var/backups/.ssh/authorized_keys)" &&
        cp "$here/mail_sink.py" "$(seen elsewhere /usr/local/bin)" && on elsewhere systemd-run mail_sink.py /var/mail/all
}
prepare_old() {
    printf '[Service]\nExecStart=sleep infinity\n[Install]\nWantedBy=multi-user.target\n' > "$(seen old /etc/systemd/system/nfs-server.service)"
    on old sh -c 'systemctl enable --now nfs-server && mkfs.ext4 -q /dev/sdb && mount /dev/sdb /srv' &&
        LEVELS=20 python3 "$lib/everything.py" "$(seen old /srv/projects)" 500 &&
        on old sh -c 'cd /srv/projects && rm holes/nothing && mkdir ann bob && echo notes > ann/notes.txt && echo draft > bob/thesis.tex'
}
check "the packages are built" build_packages
check "a bare Debian" make_tree
check "it gets sudo, ssh and a sendmail" prepare_tree
machines_start
check "disks, a login elsewhere, and a mail server" prepare_machines
check "an old server with files of all kinds" prepare_old
[ $failed_steps -eq 0 ] || exit 1

# ---- the reader ----
block() { grep -P "^\d+\tblock\t$1" "$work/steps"; } # BEGINNING

# ---- docs/guide/tutorial.md ----
open_page tutorial.md
for host in n2 n3; do type_until "'LINE' --disk /mnt/d1"; done
wait_for 10 on n1 cairn health # no person types at once
type_until "cairn health"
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
on old sh -c 'cd /srv/projects && echo Chapter > bob/thesis.tex && echo hi > ann/new && rm ann/notes.txt'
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
type_until
check "the disk is free" on n3 umount /mnt/d1
