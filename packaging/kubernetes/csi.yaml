# The Kubernetes side of cairn-csi. See docs/guide/kubernetes.md. The driver itself is a service of
# each node, so this has only the stock sidecars, which call the driver on whichever node they run.
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: cairn.csi}
spec:
  attachRequired: true # so that Kubernetes keeps a ReadWriteOnce volume on one node
  fsGroupPolicy: ReadWriteOnceWithFSType # so that it never walks a shared volume
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: cairn}
provisioner: cairn.csi
allowVolumeExpansion: true
parameters:
  csi.storage.k8s.io/fstype: cairn
  # replicas: "3"
  # disks: ssd
---
apiVersion: v1
kind: Namespace
metadata:
  name: cairn-csi
  labels: {pod-security.kubernetes.io/enforce: privileged} # only for the hostPath of the socket
---
apiVersion: v1
kind: ServiceAccount
metadata: {namespace: cairn-csi, name: sidecars}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: cairn-csi}
rules:
  - {apiGroups: [""], resources: [nodes, pods], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [list, watch, create, update, patch]}
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, update]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [storage.k8s.io], resources: [csinodes, storageclasses, volumeattributesclasses], verbs: [get, list, watch]}
  - {apiGroups: [storage.k8s.io], resources: [volumeattachments], verbs: [get, list, watch, patch]}
  - {apiGroups: [storage.k8s.io], resources: [volumeattachments/status], verbs: [patch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotclasses], verbs: [get, list, watch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots], verbs: [get, list, watch, update]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents], verbs: [get, list, watch, update, patch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents/status], verbs: [update, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: cairn-csi}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cairn-csi}
subjects: [{kind: ServiceAccount, namespace: cairn-csi, name: sidecars}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {namespace: cairn-csi, name: elections}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {namespace: cairn-csi, name: elections}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: elections}
subjects: [{kind: ServiceAccount, namespace: cairn-csi, name: sidecars}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {namespace: cairn-csi, name: sidecars}
spec:
  replicas: 2
  selector: {matchLabels: {app: cairn-csi}}
  template:
    metadata: {labels: {app: cairn-csi}}
    spec:
      serviceAccountName: sidecars
      nodeSelector: {cairn: mounted}
      securityContext: {runAsUser: 0} # the owner of the socket
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: cairn-csi}}
      volumes:
        - {name: socket, hostPath: {path: /run/cairn-csi, type: Directory}}
      containers:
        - name: provisioner
          image: registry.k8s.io/sig-storage/csi-provisioner:v6.3.0
          args: [--csi-address=/csi/csi.sock, --leader-election]
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: socket, mountPath: /csi}]
        - name: attacher
          image: registry.k8s.io/sig-storage/csi-attacher:v4.12.0
          args: [--csi-address=/csi/csi.sock, --leader-election]
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: socket, mountPath: /csi}]
        - name: resizer
          image: registry.k8s.io/sig-storage/csi-resizer:v2.2.1
          args: [--csi-address=/csi/csi.sock, --leader-election, --handle-volume-inuse-error=false]
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: socket, mountPath: /csi}]
        - name: snapshotter
          image: registry.k8s.io/sig-storage/csi-snapshotter:v8.6.0
          args: [--csi-address=/csi/csi.sock, --leader-election]
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: socket, mountPath: /csi}]
