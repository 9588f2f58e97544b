# Gives the host a key, unless it has one or is a server, and mounts the cluster.

# This comes before the join, which would otherwise write a line without the mount options.
- name: Write the line in /etc/fstab
  ansible.builtin.lineinfile:
    path: /etc/fstab
    regexp: '^\s*[^#\s]\S*\s+{{ cairn_mount_point | regex_escape }}/?\s'
    line: "/etc/cairn {{ cairn_mount_point }} cairn {{ cairn_fstab_options | join(',') }} 0 0"
  register: cairn_fstab

- name: Let systemd read /etc/fstab
  ansible.builtin.systemd:
    daemon_reload: true
  when: cairn_fstab is changed

# `cairn join` mounts with the default options, so that mount is ended at once.
- ansible.builtin.import_tasks: join.yml
  vars:
    cairn_line_command: "{{ ['cairn', 'client', 'add', cairn_client_name] + cairn_key_options }}"
    cairn_join_command:
      - sh
      - -c
      - cairn join - {{ ([cairn_mount_point] + cairn_zone_options) | map('quote') | join(' ') }}{{ '' if cairn_state.is_mounted else ' && umount ' ~ cairn_mount_point | quote }}
  when: not cairn_is_server and not cairn_state.key

- name: Mount the cluster
  ansible.builtin.shell: mkdir -p {{ cairn_mount_point | quote }} && mount {{ cairn_mount_point | quote }}
  when: not cairn_state.is_mounted

- name: Report options that are not in effect yet
  ansible.builtin.debug:
    msg: >-
      The line for {{ cairn_mount_point }} in /etc/fstab has changed. The running mount keeps its old
      options until you unmount and mount it again.
  when: cairn_fstab is changed and cairn_state.is_mounted

- name: Run the CSI driver
  when: cairn_has_csi
  block:
    - name: Write its options
      ansible.builtin.copy:
        content: |
          OPTIONS="--mount {{ cairn_mount_point }} --kubelet {{ cairn_kubelet_directory }}"
        dest: /etc/default/cairn-csi
        mode: "0644"
      register: cairn_csi_options

    - name: Start it
      ansible.builtin.systemd:
        name: cairn-csi
        enabled: true
        state: "{{ 'restarted' if cairn_csi_options is changed else 'started' }}"
