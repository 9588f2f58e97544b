# Creates a cluster, or adds the servers, disks and clients that are new in the inventory.
# It never upgrades a package. See docs/guide/ansible.md.
- name: Set up Cairn
  hosts: cairn_servers:cairn_clients
  become: true
  gather_facts: false
  roles:
    - cairn
