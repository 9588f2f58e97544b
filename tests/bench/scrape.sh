#!/bin/bash
# Time and size of one scrape of `cairn web`, and what it costs while nobody asks. Needs root, and some GiB of memory.
#   SERVERS=42 DISKS=12 MOUNTS=300 tests/lib/own_network.sh tests/bench/scrape.sh build/release
set -eu
cairn=$(realpath "${1:?usage: scrape.sh BUILD-DIRECTORY}")/tools/cairn
work=$(mktemp -d /var/tmp/cairn-scrape.XXXXXX)
export CAIRN_DEV=$work/cluster CAIRN_CLUSTER=$work/cluster CAIRN_DEV_WEB=yes
end() {
    for mount in "$work"/mnt*; do "$cairn" umount --force "$mount" || true; done > /dev/null 2>&1
    "$cairn" dev down > /dev/null && rm -r "$work"
}
trap end EXIT

url=$("$cairn" dev up --chunk "${SERVERS:-42}" --targets "${DISKS:-12}" | grep -o 'http://.*')
for n in $(seq "${MOUNTS:-300}"); do mkdir "$work/mnt$n" && "$cairn" mount "$CAIRN_CLUSTER" "$work/mnt$n" -o "name=host-$n" 2> /dev/null; done
get() { curl -sf --noproxy '*' "$@"; }
until [ "$(get "${url}metrics" | grep -c ^cairn_session_errors)" = "${MOUNTS:-300}" ]; do sleep 1; done

echo "series: $(get "${url}metrics" | grep -vc '^#')"
for path in metrics api/v1/overview; do
    for option in --no-compressed --compressed; do
        echo -n "$path $option, the median of 11: "
        for _ in $(seq 11); do get $option -o /dev/null -w '%{time_total} s, %{size_download} bytes\n' "$url$path"; done | sort -n | sed -n 6p
    done
done
pid=$(cat "$CAIRN_DEV/web/pid")
ticks() { awk '{ print $14 + $15 }' "/proc/$pid/stat"; }
before=$(ticks) && sleep 20
echo "while nobody asks: $((($(ticks) - before) * 1000 / $(getconf CLK_TCK) / 20)) ms of CPU a second; $(grep VmRSS "/proc/$pid/status" | xargs)"
