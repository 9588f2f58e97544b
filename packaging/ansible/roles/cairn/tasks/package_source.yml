# Makes cairn_packages available to apt, from the directory or from the repository.
- name: Create the directory for the package files
  ansible.builtin.file:
    path: "{{ cairn_staging_directory }}"
    state: directory
    mode: "0755"
  when: cairn_package_directory | length > 0 and cairn_packages | length > 0

- name: Copy the package files
  ansible.builtin.copy:
    src: "{{ query('fileglob', cairn_package_directory ~ '/' ~ item ~ '_*.deb') | first }}"
    dest: "{{ cairn_staging_directory }}/{{ item }}.deb"
    mode: "0644"
  loop: "{{ cairn_packages if cairn_package_directory else [] }}"

- name: Add the apt repository
  when: cairn_apt_url | length > 0
  block:
    - name: Install the key of the repository
      ansible.builtin.copy:
        src: "{{ cairn_apt_key_file }}"
        dest: "{{ cairn_apt_keyring }}"
        mode: "0644"

    - name: Write the apt source
      ansible.builtin.copy:
        content: |
          Types: deb
          URIs: {{ cairn_apt_url }}
          Suites: {{ cairn_apt_suite }}
          {% if not cairn_apt_suite.endswith('/') %}
          Components: {{ cairn_apt_component }}
          {% endif %}
          Signed-By: {{ cairn_apt_keyring }}
        dest: /etc/apt/sources.list.d/cairn.sources
        mode: "0644"

# Package files need the lists too, for their dependencies.
- name: Update the package lists
  ansible.builtin.command: apt-get update --quiet
  changed_when: false
  when: cairn_packages | length > 0
