# Upgrades one server, after upgrade_prepare.yml. The play must have `serial: 1`.
- name: Upgrade the server
  when: cairn_needs_upgrade
  vars:
    cairn_maintenance: [timeout, "{{ cairn_upgrade_timeout_s }}", cairn, server, maintenance, "{{ cairn_state.name }}"]
  block:
    - name: Check that only one server is upgraded at a time
      ansible.builtin.assert:
        that: ansible_play_batch | length == 1
        fail_msg: 'Set "serial: 1" in the play, as upgrade.yml does.'
        quiet: true

    - name: Start the maintenance when the other servers can take over
      ansible.builtin.command:
        argv: "{{ cairn_maintenance + ['--force' if cairn_upgrade_force | bool else '--wait'] }}"

    - name: Install the packages, which restarts the services
      ansible.builtin.command:
        argv: "{{ cairn_apt_install }}"

    - name: End the maintenance when the server is back and in sync
      ansible.builtin.command:
        argv: "{{ cairn_maintenance + ['--off', '--wait'] }}"
