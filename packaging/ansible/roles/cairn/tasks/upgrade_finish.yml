# Switches the cluster to the new formats. The command itself refuses while a server is not upgraded.
- name: Finish the upgrade
  run_once: true
  block:
    - name: Check that this was requested
      ansible.builtin.assert:
        that: cairn_finish_upgrade | bool
        fail_msg: >-
          After this step you cannot go back to the old release. To confirm, run the playbook with
          -e cairn_finish_upgrade=true.
        quiet: true

    - name: Run cairn upgrade finish
      ansible.builtin.command: cairn upgrade finish --yes
      register: cairn_finish
      changed_when: "'from now on.' in cairn_finish.stdout"

    - name: Show the result
      ansible.builtin.debug:
        msg: "{{ cairn_finish.stdout_lines | default([]) }}"
