# A rolling upgrade: steps 1 to 3 of docs/guide/upgrades.md. Step 4 is finish-upgrade.yml.
- name: Check the cluster and back up its metadata
  hosts: cairn_servers
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role: {name: cairn, tasks_from: upgrade_prepare}

- name: Upgrade the servers, one at a time
  hosts: cairn_servers
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  tasks:
    - ansible.builtin.import_role: {name: cairn, tasks_from: upgrade_server}

- name: Upgrade the clients
  hosts: cairn_clients:!cairn_servers
  become: true
  gather_facts: false
  tasks:
    - ansible.builtin.import_role: {name: cairn, tasks_from: upgrade_client}

- name: Report the state of the upgrade
  hosts: cairn_servers
  become: true
  gather_facts: false
  tasks:
    - ansible.builtin.import_role: {name: cairn, tasks_from: upgrade_report}
