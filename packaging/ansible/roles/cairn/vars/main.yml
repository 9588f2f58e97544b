# Values that the role derives. They are not meant to be set.

cairn_all_servers: "{{ groups['cairn_servers'] | default([]) }}"
cairn_is_server: "{{ 'cairn_servers' in group_names }}"
cairn_is_client: "{{ 'cairn_clients' in group_names }}"
cairn_has_csi: "{{ cairn_is_client and cairn_volumes | length > 0 }}"
cairn_key_options: "{{ cairn_client_options + (['--only', cairn_volumes, '--volumes'] if cairn_has_csi else []) }}"
cairn_wanted_packages: >-
  {{ ['cairn-tools'] + (['cairn-server'] if cairn_is_server else [])
                     + (['cairn-client'] if cairn_is_client else [])
                     + (['cairn-csi'] if cairn_has_csi else []) }}

cairn_staging_directory: /var/cache/cairn-ansible
cairn_apt_keyring: "/etc/apt/keyrings/cairn{{ '.asc' if cairn_apt_key_file.endswith('.asc') else '.gpg' }}"
# The command that installs cairn_packages. It keeps edited configuration files, and removes no package.
cairn_apt_install: >-
  {{ ['env', 'LC_ALL=C', 'DEBIAN_FRONTEND=noninteractive', 'apt-get', 'install', '--yes', '--quiet',
      '--no-remove', '--no-install-recommends',
      '-o', 'DPkg::Lock::Timeout=120', '-o', 'DPkg::Options::=--force-confold']
     + (['--allow-downgrades'] if cairn_allow_downgrade | bool else [])
     + cairn_packages | map('regex_replace', '^(.+)$', cairn_apt_pattern) | list }}
cairn_apt_pattern: >-
  {{ cairn_staging_directory ~ '/\1.deb' if cairn_package_directory else
     '\1=' ~ cairn_apt_version if cairn_apt_version else '\1' }}

cairn_class_options: "{{ ['--class', cairn_disk_class] if cairn_disk_class and cairn_disks else [] }}"
cairn_zone_options: "{{ ['--zone', cairn_zone | string] if cairn_zone | string else [] }}"
cairn_server_options: >-
  {{ ['--disk'] | product(cairn_disks) | flatten + cairn_class_options
     + cairn_zone_options + (['--rack', cairn_rack | string] if cairn_rack | string else [])
     + (['--address', cairn_address] if cairn_address else [])
     + (['--metadata-only'] if cairn_metadata_only | bool else []) }}

# The same options that `cairn join` writes. On a server, the mount must stop before the daemons do.
cairn_fstab_options: >-
  {{ ['_netdev', 'nofail']
     + (['retry=80', 'x-systemd.automount'] if cairn_state.has_autofs
        else ['retry=99999999', 'x-systemd.mount-timeout=infinity'])
     + (['x-systemd.after=cairn-metaserver.service', 'x-systemd.after=cairn-chunkserver.service']
        if cairn_is_server else [])
     + cairn_mount_options }}

# `cairn upgrade` reports this client level once the upgrade to 0.9 is finished.
cairn_required_client_level: 8
