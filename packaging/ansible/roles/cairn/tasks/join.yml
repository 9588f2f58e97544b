# Runs cairn_line_command on a server, and passes its join line to cairn_join_command on this host.
# The line travels on standard input, so `ps` never shows it. With pipelining it is in no temporary
# file either. no_log also hides errors, so the assertions print them; they contain no secret.
- name: Get a join line
  ansible.builtin.command:
    argv: "{{ cairn_line_command }}"
  delegate_to: "{{ cairn_contact }}"
  vars:
    ansible_pipelining: true
  register: cairn_line
  changed_when: false
  failed_when: false
  no_log: true

- name: Check that the server gave a join line
  ansible.builtin.assert:
    that: cairn_line is skipped or cairn_line.rc | default(1) == 0
    fail_msg: "{{ cairn_contact }} gave no join line: {{ cairn_line.stderr | default('', true) or 'cairn did not run' }}"
    quiet: true

- name: Join the cluster
  ansible.builtin.command:
    argv: "{{ cairn_join_command }}"
    stdin: "{{ cairn_line.stdout | default('') }}"
  vars:
    ansible_pipelining: true
  throttle: 1
  register: cairn_join
  failed_when: false
  no_log: true

- name: Check that the host has joined
  ansible.builtin.assert:
    that: cairn_join is skipped or cairn_join.rc | default(1) == 0
    fail_msg: "The join failed: {{ cairn_join.stderr | default('', true) or 'cairn did not run' }}"
    quiet: true
