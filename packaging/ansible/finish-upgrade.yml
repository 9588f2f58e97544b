# Runs `cairn upgrade finish`, which cannot be undone. It needs -e cairn_finish_upgrade=true.
- name: Finish the upgrade
  hosts: cairn_servers
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role: {name: cairn, tasks_from: upgrade_finish}
