# What must be true, and what must be done, before the first server is upgraded.
- ansible.builtin.import_tasks: probe.yml

- name: Check that the server is part of a running cluster
  ansible.builtin.assert:
    that: cairn_state.is_joined and cairn_state.has_leader
    fail_msg: >-
      {{ inventory_hostname }} has not joined a cluster, or cannot reach its leader.
      Run site.yml for a new server. Otherwise, run `cairn meta ls` there.
    quiet: true

- name: Check the cluster
  run_once: true
  block:
    - name: Get the status of the cluster
      ansible.builtin.command: cairn {{ item }} -o json
      loop: [status, upgrade]
      register: cairn_answers
      changed_when: false
      failed_when: not cairn_answers.stdout.startswith('{')
      check_mode: false

    - name: Check that the previous upgrade is finished
      ansible.builtin.assert:
        that: (cairn_answers.results[1].stdout | from_json).client_level | default(0) >= cairn_required_client_level
        fail_msg: >-
          The cluster has not finished its upgrade to 0.9, so it cannot be upgraded while it runs.
          See "Skipping releases" in docs/guide/upgrades.md.
        quiet: true

    # After a failed run, this keeps the same packages away from the next server.
    - name: Check that no server is down or in maintenance
      ansible.builtin.assert:
        that: cairn_absent | length == 0
        fail_msg: >-
          These servers are down or in maintenance: {{ cairn_absent | join(', ') }}. Repair or retire
          them. To end a maintenance, run `cairn server maintenance NAME --off --wait`.
        quiet: true
      vars:
        cairn_status: "{{ cairn_answers.results[0].stdout | from_json }}"
        cairn_absent: >-
          {{ (cairn_status.servers | selectattr('disks_up', 'eq', 0) | map(attribute='id') | list
              + cairn_status.servers | selectattr('admin', 'eq', 'maintenance') | map(attribute='id') | list
              + cairn_status.metaservers | rejectattr('up') | map(attribute='address') | list) | unique }}

- ansible.builtin.import_tasks: upgrade_stage.yml

- name: Back up the metadata
  ansible.builtin.command:
    argv: [cairn, meta, backup, "{{ cairn_backup_directory }}"]
  run_once: true
  when: ansible_play_hosts | map('extract', hostvars, 'cairn_needs_upgrade') | select | list | length > 0
