#!/bin/bash
# Calls that programs seldom make, but rely on (calls.py); and the mount as the upper layer of overlayfs.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0064-calls
cluster_up --meta 1 --chunk 1 --replicas 1
second=$work/second
mkdir "$second" "$work/root"
trap 'finish_code=$?; umount -l "$second" "$work/root" 2> /dev/null; (exit $finish_code); finish' EXIT
check "a second mount" "$cairn" mount "$D" "$second"
step() { python3 "$here/calls.py" "$1" "$M" "$second"; }

check "a directory that another host has moved can be moved on, and back" step moved_on
check "and is found while other programs rename" step moved_while_renaming

mkdir -p "$M/image/etc" "$M/image/var/cache" "$M/upper" "$M/work"
for name in a b c; do echo $name > "$M/image/etc/$name"; done
overlay() { mount -t overlay -o "lowerdir=$1/image,upperdir=$1/upper,workdir=$1/work" overlay "$work/root"; }
changes() { (cd "$work/root" && echo more >> etc/a && mv etc/b etc/moved && rm etc/c && rm -r var && mkdir var); }
shows_them() { [ "$(cd "$work/root" && echo * etc/* var/* && cat etc/*)" = "etc var etc/a etc/moved var/*"$'\n'a$'\n'more$'\n'b ]; }
check "overlayfs takes the mount as its upper layer" overlay "$M"
check "files of the image are changed, renamed and removed" changes
sleep 0.3 # the kernel's entries expire
check "it shows that" shows_them
umount "$work/root"
check "the layers are mounted on another host" overlay "$second"
check "it shows the same" shows_them
umount "$work/root"

check "F_GETLK names no lock that was closed here, and of two the lower one" step locks_named

taken_kib() { du -sk --exclude=trash "$D"/c1/data/[1-5]-* | awk '{ sum += $1 } END { print sum }'; }
reserves_a_little() {
    local before; before=$(taken_kib)
    for mib in $(seq 3 5 100); do fallocate -n -o "$mib"M -l 4096 "$M/image.raw" || return; done
    du -k "$second/image.raw" | grep '^80\s' && [ $(($(taken_kib) - before)) -lt 400 ]
}
truncate -s 90M "$M/image.raw"
check "fallocate takes what was asked for, also behind the end, and du shows it" reserves_a_little
gives_back() {
    local before; before=$(taken_kib)
    truncate -s 5000 "$M/log" && [ $((before - $(taken_kib))) -gt 8000 ] && cmp -n 5000 "$work/log" "$second/log" &&
        truncate -s 1M "$M/log" && cmp -i 5000 -n $((2 ** 20 - 5000)) "$second/log" /dev/zero
}
head -c 8M /dev/urandom | tee "$work/log" > "$M/log" && sync "$M/log" # taken_kib counts only what has reached the chunkserver
check "a truncate gives the room of its last chunk back" gives_back
gives_reserved_back() { truncate -s 9M "$M/image.raw" && echo x >> "$M/image.raw" && du -k "$second/image.raw" | grep '^12\s'; }
check "and what was reserved behind the new end, but not before it" gives_reserved_back
check "the second mount ends" "$cairn" umount "$second"
check "the metadata is in order" timeout 60 "$cairn" fsck --cluster "$D"
check "cluster stops" cluster_down
