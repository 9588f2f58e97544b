# An example inventory. Copy it, and replace the hosts with yours.
# roles/cairn/defaults/main.yml explains all variables.
all:
  vars:
    ansible_pipelining: true
    # Choose one source of packages: a directory on the control node,
    cairn_package_directory: /srv/cairn-packages
    # or an apt repository.
    # cairn_apt_url: https://packages.example.org/cairn
    # cairn_apt_suite: bookworm
    # cairn_apt_key_file: /srv/cairn-archive-key.asc

cairn_servers:
  vars:
    cairn_disks: [/mnt/d1]
  hosts:
    n1:
    n2:
    n3:
      cairn_disks: [/mnt/d1, /mnt/d2]

cairn_clients:
  hosts:
    web1:
      cairn_mount_options: [noatime]
