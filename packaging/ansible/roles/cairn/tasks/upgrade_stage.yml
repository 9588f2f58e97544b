# Fetches the new versions of the packages that the host has, and sets cairn_needs_upgrade.
- name: Choose the packages to upgrade
  ansible.builtin.set_fact:
    cairn_packages: "{{ cairn_state.present }}"

- ansible.builtin.import_tasks: package_source.yml

- name: Ask apt what it would install
  ansible.builtin.command:
    argv: "{{ cairn_apt_install + ['--simulate'] }}"
  register: cairn_simulation
  changed_when: false
  when: cairn_packages | length > 0

- name: Record whether the host needs an upgrade
  ansible.builtin.set_fact:
    cairn_needs_upgrade: "{{ cairn_simulation.stdout | default('') is search('(?m)^(Inst|Conf) cairn-') }}"

# A download that fails now leaves no server in maintenance.
- name: Download the packages
  ansible.builtin.command:
    argv: "{{ cairn_apt_install + ['--download-only'] }}"
  when: cairn_needs_upgrade
