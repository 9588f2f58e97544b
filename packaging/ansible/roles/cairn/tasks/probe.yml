# Checks the variables of each host, and sets cairn_state to what files/probe.py finds there.
- name: Check the variables
  ansible.builtin.assert:
    that: cairn_mistakes | length == 0
    fail_msg: "{{ cairn_mistakes }}"
    quiet: true
  any_errors_fatal: true
  vars:
    cairn_mistakes: >-
      {% set found = [] %}
      {%- if (cairn_package_directory | length > 0) == (cairn_apt_url | length > 0) %}
        {%- set _ = found.append('Set either cairn_package_directory or cairn_apt_url, but not both.') %}
      {%- elif cairn_apt_url and not (cairn_apt_key_file is abs and cairn_apt_key_file is file) %}
        {%- set _ = found.append('cairn_apt_key_file must be the absolute path of a file on the control node.') %}
      {%- elif cairn_package_directory %}
        {%- for package in cairn_wanted_packages if cairn_package_directory is not abs
               or query('fileglob', cairn_package_directory ~ '/' ~ package ~ '_*.deb') | length != 1 %}
          {%- set _ = found.append('cairn_package_directory must be an absolute path with exactly one '
                                   ~ package ~ '_*.deb.') %}
        {%- endfor %}
      {%- endif %}
      {%- for name in ['cairn_disks', 'cairn_init_options', 'cairn_client_options', 'cairn_mount_options']
             if lookup('vars', name) | type_debug not in ['list', 'AnsibleSequence'] %}
        {%- set _ = found.append(name ~ ' must be a list.') %}
      {%- endfor %}
      {{- found }}

- name: Inspect the host
  ansible.builtin.script:
    cmd: probe.py {{ cairn_question | to_json | quote }}
    executable: python3
  vars:
    cairn_question:
      host: "{{ inventory_hostname }}"
      is_server: "{{ cairn_is_server }}"
      is_client: "{{ cairn_is_client }}"
      disks: "{{ cairn_disks if cairn_is_server else [] }}"
      metadata_only: "{{ cairn_metadata_only | bool }}"
      mount_point: "{{ cairn_mount_point }}"
  register: cairn_probe
  changed_when: false
  check_mode: false

# A host could lie about its name and its role, and so become the source of join lines.
- name: Record the state of the host
  ansible.builtin.set_fact:
    cairn_state: >-
      {{ cairn_probe.stdout_lines | select('match', '{') | last | from_json
         | combine({'host': inventory_hostname, 'is_server': cairn_is_server}) }}
