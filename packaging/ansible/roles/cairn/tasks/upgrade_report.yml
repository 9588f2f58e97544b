# Shows which servers and mounts still run the old release.
- name: Run cairn upgrade
  ansible.builtin.command: cairn upgrade
  register: cairn_report
  run_once: true
  changed_when: false
  check_mode: false

- name: Show what is left to do
  ansible.builtin.debug:
    msg: "{{ cairn_report.stdout_lines }}"
  run_once: true
