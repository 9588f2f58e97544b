# Upgrades a client. The package moves root's mounts to the new program while their files stay open.
- ansible.builtin.import_tasks: probe.yml
- ansible.builtin.import_tasks: upgrade_stage.yml

- name: Install the packages
  ansible.builtin.command:
    argv: "{{ cairn_apt_install }}"
  when: cairn_needs_upgrade
