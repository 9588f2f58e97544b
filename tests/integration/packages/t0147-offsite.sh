#!/bin/bash
# docs/guide/offsite.md: the service copies a cluster elsewhere. The cluster is destroyed, and a new one gets all files back.
# Neither a run that could not read all files nor the new, empty cluster pushes out the good snapshot.
# Sparse files cannot keep a run from ending.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0147-offsite
hosts="n1 n2 new1 new2"
declare -A number=([n1]=11 [n2]=12 [new1]=21 [new2]=22)
. "$lib/machines.sh"
check "the packages are built" build_packages
machines_up "$packages" restic rsync

configure() {
    on "$1" sh -c 'sed "s|^RESTIC_REPOSITORY=.*|RESTIC_REPOSITORY=/srv/elsewhere|; s/^RESTIC_PASSWORD=./&se cret/; s/^KEEP=.*/KEEP=\"--keep-last 1\"/" \
        /usr/share/cairn/offsite.env > /etc/cairn/offsite.env && cairn mount /etc/cairn /mnt/cairn'
}
restic() { on "$1" sh -ac '. /etc/cairn/offsite.env && exec restic "$@"' sh "${@:2}"; }
copy() { on "$1" systemctl start cairn-offsite || ! on "$1" journalctl -n 14 -u cairn-offsite; }
has_no_snapshots() { on n1 cairn snapshot ls | grep 'no snapshots'; }
fails() { ! "$@"; }
complete() { restic "$1" snapshots --json --tag complete | grep -oE '"short_id":"\w+"' | cut -d'"' -f4; }
has_age() { # COUNT of such metrics
    nsenter --net="/run/netns/$(net n1)" curl -sf --noproxy '*' "$(on n1 cairn web --print-url)metrics" > "$work/metrics" &&
        grep -x 'cairn_up 1' "$work/metrics" && [ "$(grep -c ^cairn_offsite_age_seconds "$work/metrics")" = "$1" ]
}
rsync_to() { rsync --numeric-ids --delete -e 'nsenter --all --target' "${@:2}" "$work/files/" "${first[$1]}:/mnt/cairn/"; } # HOST OPTIONS...
put_files() { rsync_to n1 -aHAXS; }
# Without what the guide names under "Limits".
fill() {
    LEVELS=20 python3 "$lib/everything.py" "$work/files" 500 &&
        find "$work/files" \( -type s -o -name dangling-too -o -name fifo-too -o -size +200M \) -delete &&
        put_files
}
is_equal() { rsync_to "$1" -naHAX --checksum -i > "$work/differences" && ! grep -a . "$work/differences"; }

check "a cluster" make_cluster n1 n2
check "the settings" configure n1
check "files of all kinds" fill
on n1 systemctl start cairn-web
check "without a repository the service fails" fails copy n1
check "and the cluster knows of no copy" wait_for 30 has_age 0
check "restic init" restic n1 init
check "an export that was moved, and has no client" on n1 sh -c 'cairn client add tenant --only /tenant && cairn client remove tenant &&
    cd /mnt/cairn && echo inside > tenant/file && mv tenant moved'
long=$(printf '%0200d/%0200d' 1 2)
check "an export whose path is too long for messages" on n1 sh -c "cairn client add distant --only /distant && cairn client remove distant &&
    cd /mnt/cairn && echo below > distant/file && mkdir -p $long && mv distant $long"
check "the timer" on n1 systemctl enable --now cairn-offsite.timer
on n1 sh -c 'mkdir /mnt/cairn/busy && cd /mnt/cairn/busy && touch $(seq 3000)'
on n1 perl -e 'chdir "/mnt/cairn/busy"; for ($n = 3000; !-e "/tmp/stop"; $n++) { rename $n, $n + 1 }' &
busy=$!
check "a copy, while files come and go" copy n1
on n1 touch /tmp/stop
wait $busy
check "it shows one moment" test "$(restic n1 ls latest /cairn/busy | grep -c '^/cairn/busy/')" = 3000
check "it has the export" test "$(restic n1 dump latest /exports/cairn/moved/file)" = inside
check "and the one with the long path" test "$(restic n1 dump latest "/exports/cairn/$long/distant/file")" = below
check "the service has removed its snapshots" has_no_snapshots
check "the cluster knows its age" wait_for 30 has_age 1
echo later > "$work/files/later"
exported() { echo "$1" > "$work/files/again/file" && touch -d @5 "$work/files/again/file"; }
mkdir "$work/files/again" && exported before
check "an export" on n1 cairn client add again --only /again
check "files change" put_files
check "a second copy" copy n1
exported behind
on n1 sh -c 'cd /mnt/cairn && echo behind > again/file && touch -d @5 again/file'
check "a third copy" copy n1
check "has a change that kept size and mtime" test "$(restic n1 dump latest /exports/cairn/again/file)" = behind
check "and has skipped the unchanged files" on n1 sh -c 'journalctl -u cairn-offsite | grep Files: | tail -1 | grep -E "[0-9]{3} unmodified"'
good=$(complete n1)
check "only that one is kept" test "$(wc -w <<< "$good")" = 1

set_option() { on n1 sh -c 'echo "$0" >> /etc/cairn/offsite.env' "$1"; }
saved() { restic n1 ls --json latest /cairn/sparse | grep -c '"type":"file"'; }
# Each odd name has a neighbour with data, which a careless pattern would match.
check "sparse files with odd names, and many below the limit" on n1 bash -ex << 'E'
touch -r /mnt/cairn /tmp/time && mkdir /mnt/cairn/sparse && touch -r /tmp/time /mnt/cairn # rsync compares that time at the end
cd /mnt/cairn/sparse
truncate -s 1T '*' '**' '?' '[a]' '\a' '$HOME' '$$' 'a ' $'a\nb' $'a\n' $'a\r' $'\xff'
for name in a '$' $'a\tb' $'\xfe'; do echo data > "$name"; done
truncate -s 15M many{1..200}
head -c 4M /dev/urandom > image && truncate -s 20M image && sync image
E
set_option HOLES_MAX=32M
set_option 'BACKUP_OPTIONS="--exclude cairn/holes"' # those of everything.py
check "the service ends, and fails" fails copy n1
check "it names a file" on n1 sh -c 'journalctl -u cairn-offsite | grep -F "skipped sparse file: cairn/sparse/\\*"'
check "and lists all" test "$(restic n1 dump latest /cluster/left-out.txt | wc -l)" = 211
check "it has saved the neighbours, the image, and one of the many" test "$(saved)" = 6
check "the image is whole" test "$(restic n1 dump latest /cairn/sparse/image | cksum)" = "$(on n1 cat /mnt/cairn/sparse/image | cksum)"
check "that copy is not complete" test "$(complete n1)" = "$good"
check "the service has a time limit" prints =22h on n1 systemctl show -p TimeoutStartUSec cairn-offsite
set_option HOLES_MAX=1P
on n1 sh -c 'cd /run/systemd/system && mkdir cairn-offsite.service.d &&
    printf "[Service]\nTimeoutStartSec=8s\n" > cairn-offsite.service.d/test.conf && systemctl daemon-reload'
check "a run that reads all holes fails" fails copy n1
check "at that limit" prints =timeout on n1 systemctl show -p Result cairn-offsite
check "and removes its snapshots" has_no_snapshots
on n1 sh -c 'rm -r /run/systemd/system/cairn-offsite.service.d && systemctl daemon-reload'
set_option HOLES_MAX=256G
set_option 'BACKUP_OPTIONS="--exclude cairn/sparse --dry-run"'
check "a run that saves nothing fails" fails copy n1
check "and makes no earlier snapshot complete" test "$(complete n1)" = "$good"
set_option 'BACKUP_OPTIONS="--exclude=cairn/bob/raw film"'
check "a path with a blank needs quotes" eval 'fails copy n1 && on n1 journalctl -u cairn-offsite | grep "put quotes around"'
set_option $'TILDE=k3~Zp9\nESCAPED="pa\\$word"\nCONTINUED="a \\\n b"' # a shell and systemd agree about these
set_option "BACKUP_OPTIONS=\"--exclude cairn/sparse --exclude 'cairn/bob/raw film'\""
on n1 sh -c 'mkdir -p /mnt/cairn/bob/cairn/sparse && echo out > "/mnt/cairn/bob/raw film" && echo kept > /mnt/cairn/bob/cairn/sparse/file'
check "the holes of an excluded directory do not count" copy n1
check "the same path further down is not excluded" test "$(restic n1 dump latest /cairn/bob/cairn/sparse/file)" = kept
check "a path with a blank is excluded" fails restic n1 dump latest "/cairn/bob/raw film"
set_option 'OTHER=pa$$word'
check "a value that a shell reads differently fails the run" fails copy n1
on n1 sed -i /^OTHER=/d /etc/cairn/offsite.env
on n1 rm -r /mnt/cairn/bob
good=$(complete n1)

on n1 sh -c 'yes doomed | head -c 100000 > /mnt/cairn/damaged && sync /mnt/cairn/damaged'
for host in n1 n2; do on $host sh -c 'grep -rlZ doomed /var/lib/cairn/chunks | xargs -0 shred -x -n 1'; done
check "with a damaged file the service fails" fails copy n1
check "and names the file" on n1 sh -c 'journalctl -u cairn-offsite | grep "damaged: input/output error"'
check "a failed run removes its snapshots, too" has_no_snapshots
check "the good snapshot is still the only complete one" test "$(complete n1)" = "$good"
check "cairn offsite off" on n1 cairn offsite off
check "ends the watch" wait_for 30 has_age 0

cp -a "$(seen n1 /srv/elsewhere)" "$(seen new1 /srv)"
on n1 cat /etc/cairn/key > "$work/key"
for host in n1 n2; do pull_plug $host; rm -rf "$work/$host/upper/var/lib/cairn"; done
check "the cluster is destroyed; a new one" make_cluster new1 new2
check "the same settings" configure new1
check "its service runs too early" copy new1
check "the export is made again" on new1 sh -c 'cairn client add again --only /again &&
    mkdir -p /mnt/exports/cairn && mount --bind /mnt/cairn /mnt/exports/cairn'
check "and restored" restic new1 restore "$good" --target /mnt --include /exports
on new1 umount /mnt/exports/cairn
check "the restore" restic new1 restore "$good" --target /mnt --include /cairn
check "a new mount" on new1 sh -c 'umount /mnt/cairn && cairn mount /etc/cairn /mnt/cairn'
check "rsync finds no difference" is_equal new1
check "the rest of the snapshot" restic new1 restore "$good" --target /root --include /cluster
check "has the old key" cmp "$work/key" "$(seen new1 /root/cluster/key)"
check "and the old metadata" on new1 sh -c 'cairn-inspect dump /root/cluster/*.backup | grep later'
check "and a script that sets the settings again" on new1 sh /root/cluster/settings.sh
check "a schedule and a hold, which the list of snapshots shows" on new1 sh -c 'cairn snapshot schedule cairn:/ --monthly 1 && cairn snapshot hold cairn:/'
check "the service removes its snapshot beside them" on new1 sh -c 'cairn snapshot create cairn:/ offsite-new1 && cairn snapshot ls | grep offsite- &&
    systemctl start cairn-offsite; ! cairn snapshot ls | grep offsite-'
