# Setup. No host is changed until the checks have passed for all hosts that can be reached.
- ansible.builtin.import_tasks: probe.yml
- ansible.builtin.import_tasks: plan.yml

# Only missing packages, because an upgrade here would restart all servers at once.
- name: Choose the packages to install
  ansible.builtin.set_fact:
    cairn_packages: "{{ cairn_wanted_packages | difference(cairn_state.installed) }}"

- ansible.builtin.import_tasks: package_source.yml

- name: Install the packages
  ansible.builtin.command:
    argv: "{{ cairn_apt_install }}"
  when: cairn_packages | length > 0

- ansible.builtin.import_tasks: server.yml
  when: cairn_is_server
- ansible.builtin.import_tasks: client.yml
  when: cairn_is_client
