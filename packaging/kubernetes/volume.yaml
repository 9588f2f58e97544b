# A directory of Cairn as a volume that pods on all nodes share. See docs/guide/containers.md.
apiVersion: v1
kind: PersistentVolume
metadata:
  name: cairn-proj
spec:
  storageClassName: ""
  claimRef: {namespace: default, name: proj}
  accessModes: [ReadWriteMany]
  capacity:
    storage: 100Gi # only a label; `cairn quota set` enforces a limit
  persistentVolumeReclaimPolicy: Retain
  hostPath:
    path: /mnt/cairn/proj
    type: Directory # on a node without the mount the pod waits, and writes nothing to the system disk
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchExpressions:
            - {key: cairn, operator: In, values: [mounted]}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  namespace: default
  name: proj
spec:
  storageClassName: ""
  volumeName: cairn-proj
  accessModes: [ReadWriteMany]
  resources:
    requests:
      storage: 100Gi
