#!/bin/bash
# docs/guide/kubernetes.md up to the point where Kubernetes begins: by hand on web1, and by the Ansible role on web2.
# K7: a container keeps writing while the driver is killed and upgraded, and while the mount is replaced. No kubelet runs.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0225-kubernetes
exec < /dev/null
command -v ansible-playbook > /dev/null && /usr/bin/python3 -c 'import grpc' || { skip all "needs ansible-core and python3-grpcio"; exit 0; }
hosts="n1 n2 web1 web2"
declare -A number=([n1]=11 [n2]=12 [web1]=21 [web2]=22)
. "$lib/machines.sh"
. "$here/reader.sh"
prepare_tree() {
    rm -f "$tree/etc/apt/apt.conf.d/docker-clean" # it would empty the cache of apt
    add_packages systemd-sysv dbus sudo python3 podman runc busybox-static && add_operator && cp "$packages"/*.deb "$tree/home/lab" &&
        rm "$tree"/etc/systemd/system/*.wants/podman* && mkdir -p "$tree"/var/lib/kubelet/{plugins_registry,pods} &&
        echo 'Acquire::Retries "0";' > "$tree/etc/apt/apt.conf.d/99test" && # the machines reach no mirror
        chroot "$tree" sh -c 'apt-get install -y -q --download-only /home/lab/cairn-*_*.deb'
}
check "the packages are built" build_packages
check "a bare Debian 12" make_tree
check "it gets sudo and podman" prepare_tree
mkdir -p "$work"/n{1,2}/disks/d1
machines_start

# In place of ssh: the last two words are the process of a machine, and a command.
printf '#!/bin/bash\nexec nsenter --all --target "${@: -2:1}" env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin sh -c "${@: -1}"\n' > "$work/ssh"
chmod +x "$work/ssh"
cat > "$work/inventory" << END
[cairn_servers]
n1 ansible_host=${first[n1]}
n2 ansible_host=${first[n2]}
[cairn_clients]
web2 ansible_host=${first[web2]} cairn_volumes=/k8s
[all:vars]
ansible_ssh_executable=$work/ssh
ansible_ssh_transfer_method=piped
ansible_ssh_use_tty=false
ansible_pipelining=true
cairn_package_directory=$packages
cairn_min_servers=2
[cairn_servers:vars]
cairn_disks=['/mnt/d1']
cairn_init_options=['--shards', '256']
END
check "the role sets up the cluster and a node" env HOME="$work" LC_ALL=C.UTF-8 ansible-playbook -i "$work/inventory" "$top/packaging/ansible/site.yml"
[ $failed_steps -eq 0 ] || exit 1
open_page kubernetes.md
type_until "--now cairn-csi"

target=/var/lib/kubelet/pods/volume
csi() { /usr/bin/python3 "$here/../volumes/csi.py" "$(seen "$1" /var/lib/kubelet/plugins_registry/cairn.csi-reg.sock)" "${@:2}"; } # HOST CALL ARGUMENTS...
check "one node makes a volume" csi web2 create v
for host in web1 web2; do
    check "$host publishes it" csi $host publish v $target
    check "where the kubelet would see it" on $host findmnt -t fuse.cairn $target
    check "and has a socket for the registration" on $host test -S /var/lib/kubelet/plugins_registry/cairn.csi-reg.sock
done
[ $failed_steps -eq 0 ] || exit 1

on web1 sh -c 'mkdir /image && cp /bin/busybox /image'
on web1 podman --storage-driver vfs run --rm --network host --ulimit host --pids-limit 0 --user 1500 -v $target:/data --rootfs /image \
    /busybox sh -ec 'exec 3> /data/log; n=0; until [ -e /data/stop ]; do echo $((n += 1)) >&3; /busybox usleep 20000; done' &
container=$!
lines() { on web2 cat $target/log | wc -l; }
has_more() { [ "$(lines)" -gt "$1" ]; }
keeps_writing() { "$@" && wait_for 30 has_more $(($(lines) + 10)); }
pid_of_driver() { on web1 systemctl show -P MainPID cairn-csi; }
check "a container writes" keeps_writing true
check "while the driver is killed" keeps_writing on web1 systemctl kill -s KILL cairn-csi
check "the driver is back, and expands the volume" csi web1 expand v $((2 << 30))
before=$(pid_of_driver)
check "while the driver and the mount are upgraded" keeps_writing on web1 sh -c 'dpkg -i /home/lab/cairn-csi_*.deb /home/lab/cairn-client_*.deb'
check "the driver is new" test "$(pid_of_driver)" != "$before"
check "and so is the mount" wait_for 20 prints 'mount.continued.*handover' on web1 journalctl -b
on web2 touch $target/stop
wait $container
check "the container has had no error" test $? = 0
check "the volume is unpublished" csi web1 unpublish v $target
check "no line is missing" cmp <(seq "$(lines)") <(on web2 cat $target/log)
