#!/bin/bash
# A real kubelet uses cairn-csi and the hostPath sample: registration, publish, fsGroup, subPath, usage metrics and unpublish.
# K7: a pod keeps writing while the driver and the kubelet are killed, while the mount is replaced, and after the mount is killed.
# The node is a virtual machine. Cairn's servers and the control plane run outside. The script stands in for the sidecars and the
# scheduler. It downloads Kubernetes by micromamba and containerd from Debian, and then starts itself in a network of its own.
. "$(dirname "$0")/../../lib/integration.sh"
. "$lib/in_vm.sh"
exec < /dev/null
image=localhost/busybox:1

# ---- the downloads ----

# It is only unpacked, because an installed containerd would start on this machine.
download_containerd() (
    apt=(-qq -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work/cache" -o Acquire::Languages=none -o APT::Sandbox::User=root)
    cd "$work" && mkdir -p {lists,cache}/partial && apt-get "${apt[@]}" update && apt-get "${apt[@]}" download containerd runc &&
        dpkg -x containerd_*.deb debian && dpkg -x runc_*.deb debian
)
if [ -z "${downloads:-}" ]; then
    begin t0237-kubelet
    trap 'rm -rf "$work"' EXIT
    command -v micromamba > /dev/null && [ -x "$build/csi/cairn-csi" ] && /usr/bin/python3 -c 'import grpc' ||
        { skip all "needs micromamba, cairn-csi and python3-grpcio"; exit 0; }
    check "Kubernetes is downloaded" micromamba create -q -y -p "$work/conda" --override-channels -c conda-forge \
        kubernetes-{node,server,client}=1.34 etcd
    check "containerd is downloaded" download_containerd
    [ $failed_steps -eq 0 ] || exit 1
    downloads=$work "$lib/own_network.sh" bash "$0"
    exit
fi
PATH=$PATH:$downloads/debian/usr/bin:$downloads/debian/usr/sbin
kubernetes=$downloads/conda/bin

# ---- in the virtual machine ----

start_service() { # NAME COMMAND...
    systemd-run -q -u "$1" -E "PATH=$PATH" -p Restart=always -p KillMode=process -p Delegate=yes -p "StandardOutput=append:$work/$1.log" "${@:2}"
}
start_containerd() {
    start_service containerd "$downloads/debian/usr/bin/containerd" --config "$work/containerd.toml" &&
        wait_for 120 test -S /run/containerd/containerd.sock && ctr -n k8s.io images import "$work/image.tar"
}
start_kubelet() { # it cannot measure an overlay, which the root file system is
    mkdir -p /var/lib/kubelet /var/tmp/kubelet/plugins_registry && mount --bind /var/tmp/kubelet /var/lib/kubelet &&
        start_service kubelet "$kubernetes/kubelet" --config "$work/kubelet.yaml" --kubeconfig "$work/kubeconfig" --node-ip 10.77.0.2
}
mount_cairn() { D=$work/node vm_install_client && mount -t cairn -o "log=$work/mount.log" /etc/cairn /mnt/cairn; }
start_driver() { # by the unit of the package
    cp "$build/csi/cairn-csi" /usr/sbin &&
        { sed 's|@sbindir@|/usr/sbin|' "$top/packaging/systemd/cairn-csi.service"; printf '[Service]\nStandardOutput=append:%s\n' "$work/driver.log"; } \
            > /etc/systemd/system/cairn-csi.service && systemctl start cairn-csi
}
kill_service() { systemctl kill --kill-whom main -s KILL "$1"; }
# A crash may fail the calls in progress and lose unsynced data (semantics.md). So the pod syncs, and waits with its files open.
kill_mount() {
    local process
    trap 'rm /dev/shm/pause' EXIT
    touch /dev/shm/pause && wait_for 60 test -e /dev/shm/paused && process=$(pgrep -of '^/usr/sbin/cairn-mount .*/mnt/cairn') &&
        kill -KILL "$process" && wait_for 60 test ! -e "/proc/$process"
}
has_only_its_own_mount() { [ "$(findmnt -rn -t fuse.cairn -o TARGET | tee /dev/stderr)" = /mnt/cairn ]; }
serve() { while hear command; do (. "$work/command") > "$work/output" 2>&1; echo $? > "$work/status"; tell result; done; }

vm_begin t0237-kubelet

# ---- outside ----

on_node() { echo "${*@Q}" > "$work/command" && tell command && hear result && cat "$work/output" && return "$(cat "$work/status")"; }
kubectl() { "$kubernetes/kubectl" --kubeconfig "$work/kubeconfig" --cache-dir "$work/cache" --request-timeout 30s "$@"; }
csi() { /usr/bin/python3 "$here/../volumes/csi.py" "$work/node/csi.sock" "$@"; }
# Later steps would only wait in vain.
require() { check "$@"; [ $failed_steps -eq 0 ] || exit 1; }
daemons=()
start_daemon() { "${@:2}" > "$work/$1.log" 2>&1 & daemons+=($!); } # NAME COMMAND...
stop_all() {
    local code=$?
    [ $failed_steps -eq 0 ] || { kubectl get events; tail -n 5 "$work"/{driver,mount,kubelet}.log; } 2>&1 | cut -c 1-300 | sed 's/^/# /'
    { kill -KILL "${daemons[@]}"; wait "${daemons[@]}"; [ -z "${vm:-}" ] || { kill $vm; wait $vm; }; } 2> /dev/null
    return $code
}
trap 'stop_all; finish' EXIT

make_image() ( # it is also the image of the sandbox
    mkdir -p "$work/image/root/bin" && cd "$work/image" && cp "$(command -v busybox)" root/bin && ln -s busybox root/bin/sh &&
        ln -s busybox root/bin/sleep && tar -cf layer.tar -C root . || exit
    echo '{"architecture": "amd64", "os": "linux", "config": {"Cmd": ["/bin/sleep", "9999"]},
        "rootfs": {"type": "layers", "diff_ids": ["sha256:'"$(sha256sum layer.tar | cut -c 1-64)"'"]}}' > config.json
    echo '[{"Config": "config.json", "RepoTags": ["'$image'"], "Layers": ["layer.tar"]}]' > manifest.json
    tar -cf ../image.tar manifest.json config.json layer.tar
)
start_control_plane() {
    echo 'secret,admin,admin,system:masters' > "$work/tokens"
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1 -keyout "$work/tls.key" -out "$work/tls.crt" || return
    start_daemon etcd "$kubernetes/etcd" --data-dir "$work/etcd" --listen-client-urls http://127.0.0.1:2379 \
        --advertise-client-urls http://127.0.0.1:2379
    start_daemon apiserver "$kubernetes/kube-apiserver" --etcd-servers http://127.0.0.1:2379 --token-auth-file "$work/tokens" \
        --tls-cert-file "$work/tls.crt" --tls-private-key-file "$work/tls.key" --service-account-key-file "$work/tls.key" \
        --service-account-signing-key-file "$work/tls.key" --service-account-issuer test --service-cluster-ip-range 10.78.0.0/24 \
        --advertise-address 10.77.0.1 --disable-admission-plugins ServiceAccount
    wait_for 120 kubectl get --raw /readyz || return
    start_daemon controllers "$kubernetes/kube-controller-manager" --kubeconfig "$work/kubeconfig" --leader-elect=false --secure-port 0 \
        --controllers persistentvolume-binder-controller,persistentvolume-attach-detach-controller
}
add_client() {
    local line
    line=$("$cairn" client add vm --cluster "$D" --print-key --only /k8s --volumes | awk '{ print $1; exit }') && mkdir -p "$work/node/plugins_registry" &&
        tr , '\n' <<< "${line%/*}" > "$work/node/metaservers" && install -m 600 <(echo "${line#*/}") "$work/node/key"
}
# What the provisioner does for a claim. It calls a driver outside, as it may call that of any node.
provision() { # NAME ACCESS-MODE
    csi create "$1" && kubectl apply -f - << END
apiVersion: v1
kind: PersistentVolume
metadata: {name: $1}
spec:
  storageClassName: cairn
  claimRef: {namespace: default, name: $1}
  accessModes: [$2]
  capacity: {storage: 1Gi}
  csi: {driver: cairn.csi, volumeHandle: $1, fsType: cairn}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: $1}
spec: {storageClassName: cairn, volumeName: $1, accessModes: [$2], resources: {requests: {storage: 1Gi}}}
END
}
# What the attacher does for a driver that has nothing to attach.
attach() { # COUNT
    local names
    names=$(kubectl get volumeattachments -o name) && [ "$(wc -w <<< "$names")" = "$1" ] &&
        kubectl patch $names --subresource status --type merge -p '{"status": {"attached": true}}'
}
await() { kubectl wait --request-timeout 0 --timeout 240s "$@"; }

cat > "$work/kubeconfig" << END
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: admin}}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", certificate-authority: $work/tls.crt}}]
users: [{name: admin, user: {token: secret}}]
END
cat > "$work/containerd.toml" << END
version = 2
root = "/var/tmp/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "$image"
stream_server_address = "127.0.0.2"
disable_apparmor = true
END
cat > "$work/kubelet.yaml" << END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
enableServer: false
healthzPort: 0
readOnlyPort: 10255
tlsCertFile: $work/tls.crt
tlsPrivateKeyFile: $work/tls.key
resolvConf: ""
makeIPTablesUtilChains: false
volumeStatsAggPeriod: 3s
END
# The pod ends at its first error, and is not restarted. It writes each line to four open files, and opens a fifth one anew.
cat > "$work/pod.yaml" << END
apiVersion: v1
kind: Pod
metadata: {name: writer}
spec:
  nodeName: vm
  nodeSelector: {cairn: mounted}
  hostNetwork: true
  restartPolicy: Never
  securityContext: {runAsUser: 1500, runAsGroup: 1500, fsGroup: 2000}
  volumes:
    - {name: many, persistentVolumeClaim: {claimName: many}}
    - {name: once, persistentVolumeClaim: {claimName: once}}
    - {name: proj, persistentVolumeClaim: {claimName: proj}}
    - {name: signals, hostPath: {path: /dev/shm}}
  containers:
    - name: writer
      image: $image
      terminationMessagePolicy: FallbackToLogsOnError
      volumeMounts:
        - {name: many, mountPath: /many}
        - {name: many, mountPath: /part, subPath: below/part}
        - {name: once, mountPath: /once}
        - {name: proj, mountPath: /proj}
        - {name: signals, mountPath: /signals}
      command:
        - /bin/sh
        - -ec
        - |
          read -r line < /once/private
          exec 3> /many/log 4> /part/log 5> /once/log 6> /proj/log
          sync_all() { for fd in 3 4 5 6 7; do busybox dd conv=fsync count=0 status=none >&\$fd; done 7>> /many/reopened; }
          until [ -e /many/stop ]; do
              n=\$((n + 1))
              for fd in 3 4 5 6; do echo \$n >&\$fd; done
              echo \$n >> /many/reopened
              sleep 0.2
              [ -e /signals/pause ] || continue
              sync_all
              : > /signals/paused
              while [ -e /signals/pause ]; do sleep 0.2; done
          done
          sync_all
END
many=$M/k8s/many/data once=$M/k8s/once/data proj=$M/k8s/proj
logs=("$many/log" "$many/below/part/log" "$once/log" "$proj/log" "$many/reopened")

few_shards 64
cluster_up
require "the node gets a key" add_client
require "an image is made" make_image
VM_SYSTEMD=1 VM_MEMORY=2048 VM_KEEP=downloads VM_SEES=$build vm_start serve
require "the control plane starts" start_control_plane
require "it accepts the manifests" kubectl apply -f "$top/packaging/kubernetes/csi.yaml" -f "$top/packaging/kubernetes/volume.yaml"
start_daemon provisioner "$build/csi/cairn-csi" --cluster "$work/node" --kubelet "$work/node" --socket "$work/node/csi.sock"
require "two volumes are made" eval 'provision many ReadWriteMany && provision once ReadWriteOnce'
install -d -o 1500 "$proj"
for directory in "$many" "$once" "$proj"; do install -m 600 <(echo secret) "$directory/private"; done
head -c 8M /dev/urandom > "$once/large"

require "the node mounts its export" on_node mount_cairn
require "containerd starts, and imports the image" on_node start_containerd
require "the kubelet and the driver start" on_node eval 'start_kubelet && start_driver'
require "the node joins" wait_for 240 kubectl label node vm cairn=mounted
is_registered() { [ "$(kubectl get csinode/vm -o 'jsonpath={.spec.drivers[0].name} {.spec.drivers[0].nodeID}')" = "cairn.csi vm" ]; }
require "the kubelet registers the driver" wait_for 120 is_registered

require "a pod is created" kubectl apply -f "$work/pod.yaml"
require "Kubernetes asks to attach its two volumes" wait_for 120 attach 2
require "the pod runs" await pod/writer --for 'jsonpath={.status.phase}=Running'
lines() { wc -l < "$many/log"; }
has_more() { [ "$(lines)" -gt "$1" ]; }
keeps_writing() { "$@" && wait_for 60 has_more $(($(lines) + 5)); }
require "it writes, and another host reads that" wait_for 60 has_more 0
has() { [ "$(stat -c "$1" "$3" | tee /dev/stderr)" = "$2" ]; } # FORMAT VALUE FILE
check "fsGroup is applied to the files of a ReadWriteOnce volume" has '%g %a' '2000 660' "$once/private"
check "and new files inherit it" has '%u %g' '1500 2000' "$once/log"
check "it is not applied to a ReadWriteMany volume" has '%g %a' '0 600' "$many/private"
check "nor to a hostPath" has '%g %a' '0 600' "$proj/private"
check "the kubelet has made the subPath, and the pod writes there" wait_for 30 test -s "$many/below/part/log"

reports() { # METRIC AT-LEAST AT-MOST: of the volume `once`
    curl -fsS -m 30 --noproxy '*' http://10.77.0.2:10255/metrics | grep "^kubelet_volume_stats_$1{.*claim=\"once\"" |
        awk -v least="$2" -v most="$3" '$2 >= least && $2 <= most { found = 1 } END { exit !found }'
}
check "the kubelet reports the size of a volume" wait_for 120 reports capacity_bytes $((1 << 30)) $((1 << 30))
check "and its usage" wait_for 60 reports used_bytes $((8 << 20)) $((9 << 20))

# causes LOG PATTERN COMMAND...: the command runs on the node, and the log then gets one more such line.
causes() {
    local log=$work/$1.log pattern=$2 before
    before=$(grep -c "$pattern" "$log")
    on_node "${@:3}" && wait_for 180 eval '[ "$(grep -c "$pattern" "$log")" -gt "$before" ]'
}
check "the pod keeps writing while the driver is killed and registers again" keeps_writing causes driver csi.registered kill_service cairn-csi
check "after the mount is killed" keeps_writing causes mount 'mount.continued.*after=crash' kill_mount
check "while the mount is replaced" keeps_writing causes mount 'mount.continued.*after=handover' /usr/sbin/cairn-mount --replace
check "while the kubelet is killed and finds the driver again" keeps_writing causes driver csi.registered kill_service kubelet
check "a volume is expanded" csi expand once $((2 << 30))
check "the new kubelet reports the new size" wait_for 120 reports capacity_bytes $((2 << 30)) $((2 << 30))

touch "$many/stop"
has_succeeded() {
    await pod/writer --for 'jsonpath={.status.containerStatuses[0].state.terminated}' &&
        kubectl get pod/writer -o 'jsonpath={.status.containerStatuses[0].state.terminated}{"\n"}' | tee /dev/stderr | grep -q '"exitCode":0,'
}
check "the pod ends, and has had no error" has_succeeded
check "it is deleted" kubectl delete pod/writer --request-timeout 0 --timeout 120s
has_unpublished() { [ "$(grep -c 'csi.done.*call=NodeUnpublishVolume' "$work/driver.log")" -ge 2 ]; }
check "the kubelet unpublishes both volumes" wait_for 60 has_unpublished
check "no bind mount is left" on_node has_only_its_own_mount
is_detached() { local names; names=$(kubectl get volumeattachments -o name) && [ -z "$names" ]; }
check "Kubernetes detaches the volumes" wait_for 120 is_detached
for log in "${logs[@]}"; do check "no line is missing in ${log#"$M"/}" cmp <(seq "$(lines)") "$log"; done
# The kill of the mount may have hit a measurement.
check "the driver has failed no publish or unpublish" eval '! grep csi.failed "$work/driver.log" | grep -v call=NodeGetVolumeStats'
check "neither the driver nor the mount met a broken invariant" eval '! grep -E "$broken" "$work"/{driver,mount}.log'
