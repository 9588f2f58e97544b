# The variables of the role. Set them in the inventory, for a group or for a host.

# ---- Packages: set either cairn_package_directory or cairn_apt_url ----

# An absolute path on the control node, with one .deb file of each package.
cairn_package_directory: ""
cairn_apt_url: ""
# An absolute path on the control node: the repository's public key, as .asc (text) or .gpg (binary).
cairn_apt_key_file: ""
# For a flat repository, give a suite that ends with a slash, such as "./".
cairn_apt_suite: bookworm
cairn_apt_component: main
# The version to take from the repository. Empty means the newest.
cairn_apt_version: ""

# ---- Servers and clients ----

# The room or building of the host (docs/guide/zones.md). It applies only when the host joins.
cairn_zone: ""

# ---- Servers ----

# The rack of the server. It applies only when the server joins.
cairn_rack: ""
# The mount points of the data disks. You format and mount them, also in /etc/fstab.
cairn_disks: []
# The class of the disks that this run adds: ssd, hdd or nvme. It cannot be changed later.
cairn_disk_class: ""
# True for a small third machine that stores no file data. It must have no cairn_disks.
cairn_metadata_only: false
# The address at which the others reach this server, if it is in several networks.
cairn_address: ""
# More options for `cairn cluster init`, such as [--shards, "4096"].
cairn_init_options: []
# A cluster with fewer than three servers stops when one of them fails.
cairn_min_servers: 3

# ---- Clients ----

cairn_client_name: "{{ inventory_hostname }}"
# Options for `cairn client add`, such as [--read-only]. They apply only when the client gets its key.
cairn_client_options: []
cairn_mount_point: /mnt/cairn
# Options of mount.cairn(8), such as [noatime, timeout=120s].
cairn_mount_options: []
# For a node of Kubernetes: the export that holds the volumes, such as /k8s (docs/guide/kubernetes.md).
cairn_volumes: ""
cairn_kubelet_directory: /var/lib/kubelet

# ---- Upgrades ----

# The first server writes a metadata backup to this directory before an upgrade.
cairn_backup_directory: /var/backups/cairn
# How long to wait until a server can be taken down, and then until it is in sync again.
cairn_upgrade_timeout_s: 1800
# Accept an outage, with `cairn server maintenance --force`.
cairn_upgrade_force: false
# Allow older packages, to roll back an upgrade that you have not finished.
cairn_allow_downgrade: false
# finish-upgrade.yml refuses to run without this. Give it on the command line, not in the inventory.
cairn_finish_upgrade: false
