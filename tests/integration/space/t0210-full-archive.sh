#!/bin/bash
# A cluster at 94 % erasure-codes its archive and gets the space back. It then grows from three servers to six, changes the code and
# retires a server. A reader runs throughout, and snapshots follow.
. "$(dirname "$0")/../../lib/small_machines.sh"
begin_machines t0210-full-archive
new_disk() { mkdir -p "$1" && mount -t tmpfs -o mode=755,size=100m disk "$1"; }
check "three servers" servers_up n1 n2 n3
mount --bind "$work/n1/etc" /etc/cairn && mount --bind "$work/n1/lib" /var/lib/cairn || exit # a mount made by `on` is not visible here
M=/mnt/cairn && mkdir $M && cairn mount /etc/cairn $M > /dev/null || exit
fullest() { df --output=pcent /mnt/n? | tr -dc '0-9\n' | sort -n | tail -1; }
stored_kib() { du -sck /mnt/n?/cairn/[0-9]*-* | tail -1 | cut -f1; }
stores_at_most() { [ "$(stored_kib)" -le $((file_kib * $1 / 100)) ]; } # PERCENT of the files' size
set_rule() { on n1 timeout 300 cairn storage set cairn:/archive --wait "$@"; }

mkdir $M/archive
for i in $(seq 200); do
    head -c 1500K /dev/urandom > "$work/file"
    dd if="$work/file" of=$M/archive/$i bs=2M conv=fsync status=none || { rm $M/archive/$i; break; }
    touch -d 2019-01-01 $M/archive/$i && (cd $M/archive && md5sum $i) >> "$work/sums"
    [ "$(fullest)" -lt 94 ] || break
done
file_kib=$(($(wc -l < "$work/sums") * 1500))
check "the fullest disk is at 94 %" test "$(fullest)" -ge 94
on n1 cairn snapshot create cairn:/archive before > /dev/null

is_whole() { drop_pages "$1" && (cd "$1" && md5sum --quiet -c "$work/sums"); }
keep_reading() { until [ -e "$work/stop" ]; do is_whole $M/archive && sleep 1 || return; done; }
keep_reading > "$work/reader.out" 2>&1 & reader=$!

check "the archive is converted" set_rule --cold 2+1
check "the space is back, in spite of the snapshot" wait_for 150 stores_at_most 155 # a disk with room keeps a moved copy for a minute
reported_kib() { on n1 cairn status -o json | python3 -c 'import json, sys; print(json.load(sys.stdin)["cold"]["part_bytes"] // 1024)'; }
is_near() { [ $(($1 * 100)) -ge $(($2 * 95)) ] && [ $(($1 * 100)) -le $(($2 * 105)) ]; }
check "status is within 5 % of the disks" is_near "$(reported_kib)" "$(stored_kib)"

join() {
    mkdir -p "$work/$1"/{etc,lib} && chown cairn "$work/$1/lib" && ip address add "$(address "$1")/32" dev lo && new_disk "/mnt/$1" &&
        on "$1" cairn join "$line" --address "$(address "$1")" --disk "/mnt/$1"
}
check "three more servers join" eval 'join n4 && join n5 && join n6'
on n1 cairn snapshot create cairn:/archive between > /dev/null
check "the code changes" set_rule --cold 3+2
check "the old parts go" wait_for 120 stores_at_most 173
check "the snapshots have followed" says '1 of 1 chunks are cold, 3.2' storage get cairn:/archive/.snap/before/1
check "a server is retired" on n1 timeout 300 cairn server retire n6 --yes
touch "$work/stop"
check "the reader has seen no error" wait $reader

power_off n4 && power_off n5
check "without two more servers, all is read" is_whole $M/archive
check "also from the first snapshot" is_whole $M/archive/.snap/before
