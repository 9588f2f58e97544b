#!/bin/bash
# docs/guide/ansible.md, over ssh and sudo, on machines with Debian 12 that have no Cairn yet. The playbooks refuse bad input, create a
# cluster of the last release, extend it, and never create a second one. Then they upgrade it to this tree's packages under load.
# n3 and web1 get their packages from a signed repository, the others from a directory.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0204-ansible
exec < /dev/null
for program in ansible-playbook ssh gpg dpkg-scanpackages; do
    command -v $program > /dev/null || { echo "ok $test_name # skipped: needs $program"; exit 0; }
done
hosts="n1 n2 n3 n4 web1 web2"
declare -A number=([n1]=11 [n2]=12 [n3]=13 [n4]=14 [web1]=21 [web2]=22)
. "$lib/machines.sh"
last=${CAIRN_LAST:-$work/last}
[ -d "$last/packages" ] || "$lib/last_release.sh" "$last" > /dev/null || { not_ok "the last release is built"; exit 1; }
must() { check "$@"; [ $failed_steps -eq 0 ] || exit 1; } # the next steps build on this one

# ---- the machines, the packages and the control node ----
prepare_tree() {
    rm -f "$tree/etc/apt/apt.conf.d/docker-clean" # it would empty the cache of apt
    echo force-unsafe-io > "$tree/etc/dpkg/dpkg.cfg.d/test"
    add_packages systemd-sysv dbus sudo python3 openssh-server && chroot "$tree" useradd -m lab &&
        ssh-keygen -q -t ed25519 -N "" -f "$work/id" && mkdir "$tree/home/lab/.ssh" && cp "$work/id.pub" "$tree/home/lab/.ssh/authorized_keys" || return
    echo 'lab ALL=(ALL) NOPASSWD: ALL' > "$tree/etc/sudoers.d/lab"
    for host in $hosts; do echo "$(address "$host") $host"; done >> "$tree/etc/hosts"
    # The machines reach no mirror.
    cp "$last"/packages/*.deb "$tree/tmp" && chroot "$tree" sh -c 'apt-get install -y -q --download-only /tmp/cairn-*.deb && rm /tmp/*.deb' &&
        echo 'Acquire::Retries "0";' > "$tree/etc/apt/apt.conf.d/99test"
}
# Between releases, this tree has the version number of the last one.
renumber() {
    local package
    mkdir "$work/new"
    for package in "$packages"/cairn-{server,client,tools}_*.deb; do
        rm -rf "$work/unpacked" && dpkg-deb -R "$package" "$work/unpacked" && sed -i 's/^Version: .*/&+new/' "$work/unpacked/DEBIAN/control" &&
            dpkg-deb -Znone -b "$work/unpacked" "$work/new" || return
    done
}
sign() { gpg --homedir "$work/gpg" --batch --passphrase "" "$@"; local code=$?; gpgconf --homedir "$work/gpg" --kill all; return $code; }
make_key() { mkdir -m 700 "$work/gpg" && sign --quick-generate-key test@example.org ed25519 && sign --armor --output "$work/key.asc" --export; }
offer() ( # DIRECTORY: its packages are now those of the directory and of the repository
    local index=main/binary-$(dpkg --print-architecture)/Packages
    rm -rf "$work/offered" && mkdir -p "$work/offered/dists/bookworm/${index%/*}" && cd "$work/offered" &&
        cp "$1"/cairn-{server,client,tools}_*.deb . && dpkg-scanpackages . > "dists/bookworm/$index" && cd dists/bookworm || exit
    printf 'Suite: bookworm\nComponents: main\nDate: %s\nSHA256:\n %s %s %s\n' "$(date -Ru)" "$(sha256sum < "$index" | cut -c -64)" \
        "$(stat -c %s "$index")" "$index" | sign --clearsign > InRelease || exit
    for host in n3 web1; do rm -rf "$(seen $host /srv/repository)" && cp -r "$work/offered" "$(seen $host /srv/repository)" || exit; done
)
must "the packages are built" build_packages
must "they get a higher version" renumber
must "a bare Debian" make_tree
must "it gets sudo, ssh and Python" prepare_tree
mkdir -p "$work"/n{1,2,3,4}/disks/d1 "$work"/n{2,3}/disks/d2 "$work/inventory/host_vars"
machines_start
ip -n "$(net switch)" addr add 10.0.0.1/24 dev bridge
must "a key for the repository" make_key
must "the last release is offered" offer "$last/packages"

# The example inventory, and the variables that it needs here.
cp "$top/packaging/ansible/inventory.example.yml" "$work/inventory/1.yml"
cat > "$work/inventory/2.yml" << END
all:
  vars:
    ansible_user: lab
    ansible_ssh_private_key_file: $work/id
    ansible_ssh_args: -F none -o ControlMaster=auto -o ControlPersist=20s -o StrictHostKeyChecking=no -o UserKnownHostsFile=$work/known
    cairn_package_directory: $work/offered
    cairn_init_options: [--replicas, 2, --shards, 256]
    cairn_upgrade_timeout_s: 120
END
set_for() { printf '%s\n' "ansible_host: $(address "$1")" "${@:2}" > "$work/inventory/host_vars/$1.yml"; } # HOST [LINES...]
for host in $hosts; do set_for "$host"; done
for host in n3 web1; do set_for $host 'cairn_package_directory: ""' 'cairn_apt_url: file:/srv/repository' "cairn_apt_key_file: $work/key.asc"; done

play() { # PLAYBOOK [OPTIONS...]
    local code began=$SECONDS
    nsenter --net="/run/netns/$(net switch)" env -u PYTHONPATH LC_ALL=C.UTF-8 ANSIBLE_HOME="$work/ansible" ANSIBLE_SSH_CONTROL_PATH_DIR="$work/ssh" \
        timeout 400 ansible-playbook -i "$work/inventory" "$top/packaging/ansible/$1" "${@:2}" > "$work/played" 2>&1
    code=$?
    cat "$work/played" >> "$work/all-played"
    echo "# $1: exit $code after $((SECONDS - began)) s" >> "$work/times"
    grep -E -A1 '^(fatal|failed|ERROR)' "$work/played" | cut -c -700 | tail -8
    grep -A7 '^PLAY RECAP' "$work/played"
    return $code
}
stops() { ! play "${@:2}" && grep -qE "$1" "$work/played"; } # PATTERN PLAYBOOK [OPTIONS...]
changed_nothing() { grep -q ' changed=0 ' "$work/played" && ! grep -E ' changed=[1-9]' "$work/played"; }
refuses() { stops "$@" && changed_nothing; }
is_idle() { play "$@" && changed_nothing; }
value_of() { on n2 cairn status -o json | python3 -c "import json, sys; s = json.load(sys.stdin); print($1)"; }
holds() { [ "$(value_of "$1")" = True ]; }

# ---- bad input ----
set_for n2 'cairn_disks: [/mnt/d1, /mnt/cairn, /mnt/none]'
check "an unmounted and a missing disk are refused" refuses 'n2: no disk is mounted at /mnt/cairn.*/mnt/none does not exist' site.yml
set_for n2
check "too few servers are refused" refuses 'cairn_servers has 3 hosts' site.yml -e cairn_min_servers=4
set_for n1 'ansible_port: 1'
must "no cluster is created while the first server is unreachable" refuses 'may already have one: n1' site.yml
set_for n1

# ---- a new cluster ----
must "four bare hosts become a cluster" play site.yml -vvv
check "all is well" gets_well n1
check "it has three metaservers and four disks" holds 'len(s["metaservers"]) == 3 and [t["disks_up"] for t in s["servers"]] == [1, 1, 2]'
check "the mount has its options" prints noatime on web1 findmnt -t fuse.cairn /mnt/cairn
head -c 3000000 /dev/urandom > "$work/file"
check "the client writes a file" dd if="$work/file" of="$(seen web1)/file" bs=1M conv=fsync
drop_pages "$(seen web1)"
check "and reads it" cmp "$work/file" "$(seen web1)/file"
check "a second run changes nothing" is_idle site.yml
cluster=$(value_of 's["cluster"]') level=$(value_of 's["level"]')

# ---- the inventory grows ----
cat > "$work/inventory/3.yml" << END
cairn_servers: {hosts: {n2: {cairn_disks: [/mnt/d1, /mnt/d2]}, n4: }}
cairn_clients: {hosts: {n4: , web2: {cairn_client_options: [--admin]}}}
END
set_for n1 'ansible_port: 1'
must "a run with a new server, disk and client misses only the first server" stops 'n1 .* unreachable=1' site.yml -vvv
set_for n1
check "the server and the disk are added" holds '[t["disks_up"] for t in s["servers"]] == [1, 2, 2, 1]'
check "the new client reads the file" cmp "$work/file" "$(seen web2)/file"
check "it has the rights that it asked for" prints 'web2 +files( and cluster|, admin)' on n2 cairn client ls
check "the server that is also a client reads the file" cmp "$work/file" "$(seen n4)/file"
has_no_secret() { on_each journalctl --no-pager >> "$work/all-played" && ! grep -aE 'cairn1-(joiner|server|client)-[0-9a-f]' "$work/all-played"; }
check "no key or join line is in the output of -vvv, or in a journal" has_no_secret

# ---- the first server is reinstalled ----
must "all is well before" gets_well n1
reinstall() { pull_plug n1 && rm -rf "$work"/n1/{upper,work} && for socket in "$work"/ssh/*; do ssh -O exit -S "$socket" any; done; boot n1; }
must "the first server loses its system disk" reinstall
check "alone, it creates no cluster" refuses 'may already have one' site.yml --limit n1
must "with the others, it is set up again" play site.yml
check "it is in the same cluster" prints "$cluster" on n1 cairn status -o json
must "all is well again" gets_well n1
check "with the same servers" holds 'len(s["metaservers"]) == 3 and [t["disks_up"] for t in s["servers"]] == [1, 2, 2, 1]'

# ---- the rolling upgrade ----
upgraded() { [ "$(for host in $hosts; do on "$host" dpkg-query -W cairn-tools | grep -q +new && echo "$host"; done | xargs)" = "$*" ]; }
must "the new release is offered" offer "$work/new"
python3 "$here/steady_load.py" "$(seen web1)" "$(seen web2)" "$work/stop" "$work/manifest" > "$work/load.out" 2>&1 &
load=$!
echo 'DPkg::Pre-Invoke { "false"; };' > "$(seen n2 /etc/apt/apt.conf.d/99broken)"
check "the upgrade stops at a server whose apt fails" stops 'n2 .* failed=1' upgrade.yml
check "only the server before it is upgraded" upgraded n1
check "the metadata was backed up" on n1 sh -c 'ls /var/backups/cairn/*'
check "the next run refuses while that server is in maintenance" refuses 'in maintenance: n2' upgrade.yml
on n2 rm /etc/apt/apt.conf.d/99broken
check "the operator ends the maintenance" on n1 timeout 60 cairn server maintenance n2 --off --wait
check "site.yml changes nothing, though newer packages are offered" is_idle site.yml
must "the upgrade runs to its end" play upgrade.yml
check "all hosts have the new packages" upgraded $hosts
check "all daemons and mounts run them" grep -q '4 of 4 servers and 3 of 3 mounts run' "$work/played"
check "a second upgrade changes nothing" is_idle upgrade.yml
check "finishing needs a confirmation" refuses 'cannot go back' finish-upgrade.yml
check "so far, the level is the old one" holds "s['level'] == $level"
check "the upgrade is finished on request" play finish-upgrade.yml -e cairn_finish_upgrade=true
check "the level is that of this tree" holds "s['level'] == $(grep -m1 -oP 'level_max = \K[0-9]+' "$top/common/base/level.c")"
touch "$work/stop"
check "no operation of the clients has failed" wait $load
sed 's/^[^#]/# &/' "$work/load.out" "$work/times"
check "nothing that was fsynced is lost" python3 "$here/steady_load.py" --verify "$(seen n4)" "$work/manifest"
check "all is well at the end" gets_well n1
