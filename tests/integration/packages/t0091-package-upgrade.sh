#!/bin/bash
# docs/guide/upgrades.md, "Upgrades", on five machines with Debian 12 and its systemd. A cluster is installed from the packages of the last
# release. Under load from two mounts its servers get this tree's packages one by one, then the old ones, then the new ones again.
# A mount of the last release goes on working, and never gets past a quota.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0091-package-upgrade
hosts="n1 n2 n3 web1 web2"
declare -A number=([n1]=11 [n2]=12 [n3]=13 [web1]=21 [web2]=22)
. "$lib/machines.sh"
last=${CAIRN_LAST:-$work/last}
[ -d "$last/packages" ] || "$lib/last_release.sh" "$last" > /dev/null || { not_ok "the last release is built"; exit 1; }
check "the packages are built" build_packages
machines_up "$last/packages"

put() { # HOST DIRECTORY: installs the packages that are there
    local to; to=$(seen "$1" /var/tmp/debs)
    rm -rf "$to" && mkdir "$to" && cp "$2"/cairn-{server,client,tools}_*.deb "$to" &&
        on "$1" sh -c 'cd /var/tmp/debs && DEBIAN_FRONTEND=noninteractive apt-get install -y -q --allow-downgrades ./cairn-*.deb'
}
roll() { for host in $(shuf -e n1 n2 n3); do put "$host" "$1" && wait_for 120 on "$host" cairn health || return; done; }
says() { on "$1" "${@:3}" 2>&1 | tee "$work/said"; grep -qE "$2" "$work/said"; } # HOST PATTERN COMMAND...
runs() { # BUILD
    local version; version=$("$1/tools/cairn" --version | grep -oE '[0-9]+(\.[0-9]+){2}' | head -1)
    for host in n1 n2 n3; do
        for unit in cairn-metaserver cairn-chunkserver; do
            says $host " $version" "/proc/$(on $host systemctl show -P MainPID $unit)/exe" --version || return
        done
    done
}
join() { on "$1" cairn join "$(line_of "$work/line")" "${@:2}"; }

on n1 cairn cluster init > "$work/line"
for host in n2 n3; do check "$host joins" join $host; done
check "all is well" wait_for 60 on n1 cairn health
for host in web1 web2; do
    on n1 cairn client add $host > "$work/line"
    check "$host mounts" join $host /mnt/cairn
done
[ $failed_steps -eq 0 ] || exit 1

python3 "$here/steady_load.py" "$(seen web1)" "$(seen web2)" "$work/stop" "$work/manifest" > "$work/load.out" 2>&1 &
load=$!
check "each server is upgraded" roll "$packages"
check "and runs the new release" runs "$build"
check "each goes back" roll "$last/packages"
check "and runs the old release" runs "$last"
check "each is upgraded again" roll "$packages"
check "a client gets the new packages while it is mounted" put web1 "$packages"
check "the upgrade is finished beside the old mounts" says n1 'use the formats' cairn upgrade finish --yes
touch "$work/stop"
check "no call has failed" wait $load
sed 's/^[^#]/# &/' "$work/load.out"

check "web1 mounts with the new release" on web1 sh -c 'umount /mnt/cairn && mount /mnt/cairn'
check "the old mount removes a tree" on web2 sh -c 'rm -r /mnt/cairn/a && sync /mnt/cairn'
check "the new one restores it" on web1 cairn trash restore /mnt/cairn/a
check "nothing that was fsynced is lost" python3 "$here/steady_load.py" --verify "$(seen web2)" "$work/manifest"

on web1 sh -c 'mkdir /mnt/cairn/limited && sync /mnt/cairn'
check "a quota is set" on n1 cairn quota set cairn:/limited --size 1M
check "the old mount meets it" says web2 'quota exceeded' dd if=/dev/zero of=/mnt/cairn/limited/old bs=1M count=2
check "but writes elsewhere" on web2 dd if=/dev/zero of=/mnt/cairn/old bs=1M count=2 conv=fsync
check "the new mount meets the limit" says web1 'quota exceeded' dd if=/dev/zero of=/mnt/cairn/limited/new bs=1M count=2
check "the old release mounts again" on web2 sh -c 'umount /mnt/cairn && mount /mnt/cairn && ls /mnt/cairn/old && umount /mnt/cairn'
check "web2 gets the new packages" put web2 "$packages"
check "and mounts" on web2 mount /mnt/cairn
check "then the upgrade is finished" wait_for 90 on n1 cairn upgrade finish --yes
check "the metadata is sound" on n1 cairn fsck
