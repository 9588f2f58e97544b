#!/bin/bash
# Makes the pictures of README.md: the page of a real cluster under load, during a drain. Needs root, the packages of the full check,
# and fonts-inter and optipng. Takes three minutes.
#   tests/lib/own_network.sh docs/images/make.sh build/release
images=$(cd "$(dirname "$0")" && pwd)
CAIRN_BUILD=$(realpath "${1:?usage: make.sh BUILD-DIRECTORY}")
. "$images/../../tests/lib/integration.sh"
begin pictures
# For short names on the page.
[ "$(readlink /proc/self/ns/mnt)" != "$(readlink /proc/1/ns/mnt)" ] && mount -t tmpfs none /mnt && mount -t tmpfs none /srv || exit
D=/srv/cairn
export CAIRN_CLUSTER=$D CAIRN_DEV=$D CAIRN_DEV_WEB=yes
clients="build-1 render-7 archive"
end() {
    touch "$work/stop"; wait
    for name in $clients; do "$cairn" umount --force "/mnt/$name"; done
    cluster_down
    umount "$D"/c?/data
    finish
}
trap end EXIT

for n in 1 2 3 4 5; do # disks of their own, so that the capacity is theirs
    mkdir -p "$D/c$n/data" && truncate -s 2G "$work/disk$n" && mkfs.ext4 -q -m 0 "$work/disk$n" && mount -o loop "$work/disk$n" "$D/c$n/data" &&
        rmdir "$D/c$n/data/lost+found" || exit
done
url=$("$cairn" dev up --chunk 5 | grep -o 'http://.*') || exit
for name in $clients; do mkdir "/mnt/$name" && "$cairn" mount "$D" "/mnt/$name" -o "name=$name" || exit; done
mkdir /mnt/archive/{video,frames,src}
for n in $(seq 150); do dd if=/dev/zero of="/mnt/archive/video/$n.mkv" bs=1M count=8 conv=fsync status=none; done
"$cairn" meta backup "$work/backup" && "$cairn" damage ls || exit

again() { while [ ! -e "$work/stop" ]; do "$@"; sleep "0.$((RANDOM % 4 + 1))"; done; }
render() { dd if=/dev/zero of=/mnt/render-7/frames/shot-42.exr bs=1M count=$((RANDOM % 6 + 3)) conv=fsync status=none; }
build() { cp -r /usr/include/linux/netfilter /mnt/build-1/src/ && rm -r /mnt/build-1/src/netfilter; }
play() { dd if="/mnt/archive/video/$((RANDOM % 150 + 1)).mkv" of=/dev/null bs=1M count=3 iflag=direct status=none; }
again render & again build & again play &
sleep 100 # for the graphs
"$cairn" server drain c4 --bwlimit 6M --yes || exit

PYTHONPATH=$top/tests/integration/web /usr/bin/python3 - "$url" "$images" << 'P' && optipng -quiet -o2 "$images"/*.png
import re, sys, time
from browser import browser, set_screen, text_of
with browser() as driver:
    driver.get(sys.argv[1])
    end = time.monotonic() + 300
    while not re.search(r'\b[4-9]\d\s% · .* left', text_of(driver, '#jobs')):
        assert time.monotonic() < end, 'the drain does not get far enough'
        time.sleep(1)
    for scheme in 'light', 'dark':
        set_screen(driver, 1360, 660, scheme, 1.5)  # only the top, so that it fits the README's first screen
        driver.save_screenshot(f'{sys.argv[2]}/page-{scheme}.png')
P
