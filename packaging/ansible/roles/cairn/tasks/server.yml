# Creates the cluster or joins it, and adds new disks.

# Standard output is discarded because it has a join line.
- name: Create the cluster
  ansible.builtin.shell: >-
    cairn cluster init {{ (cairn_server_options + cairn_init_options) | map('quote') | join(' ') }} > /dev/null
  any_errors_fatal: true
  when: cairn_runs_init and inventory_hostname == cairn_contact

- ansible.builtin.import_tasks: join.yml
  vars:
    cairn_line_command: [cairn, token]
    cairn_join_command: "{{ ['cairn', 'join', '-'] + cairn_server_options }}"
  when: not cairn_state.is_joined and not (cairn_runs_init and inventory_hostname == cairn_contact)

- name: Add the new disks
  ansible.builtin.command:
    argv: "{{ ['cairn', 'disk', 'add', item] + cairn_class_options }}"
  loop: "{{ cairn_state.new_disks if cairn_state.is_joined else [] }}"
