# Decides whether to create a cluster, and which server hands out the join lines.
# A task with run_once that fails stops all hosts.
- name: Decide what to do
  run_once: true
  vars:
    cairn_states: "{{ ansible_play_hosts | map('extract', hostvars, 'cairn_state') | list }}"
    cairn_servers_seen: "{{ cairn_states | selectattr('is_server') | list }}"
    cairn_servers_unseen: "{{ cairn_all_servers | reject('in', ansible_play_hosts) | list }}"
    cairn_with_key: "{{ cairn_states | selectattr('key') | list }}"
    cairn_members: "{{ cairn_servers_seen | selectattr('key') | list }}"
    cairn_with_leader: "{{ cairn_members | selectattr('has_leader') | map(attribute='host') | list }}"
    cairn_with_traces: >-
      {{ (cairn_with_key + cairn_states | selectattr('has_data') | list) | map(attribute='host') | unique | list }}
    # `cairn cluster init` has failed there, and running it again continues with the same cluster.
    cairn_resumes_init: >-
      {{ cairn_with_traces | length == 1 and cairn_members | length == 1 and not cairn_servers_unseen
         and cairn_members[0].is_founder and not cairn_members[0].is_joined }}
  block:
    - name: Check the disks and mount points
      ansible.builtin.assert:
        that: cairn_states | map(attribute='problems') | flatten | length == 0
        fail_msg: "{{ cairn_states | map(attribute='problems') | flatten }}"
        quiet: true

    - name: Check the number of servers
      ansible.builtin.assert:
        that: cairn_all_servers | length >= cairn_min_servers | int
        fail_msg: >-
          The group cairn_servers has {{ cairn_all_servers | length }} hosts, but a cluster needs
          {{ cairn_min_servers }} to survive a failure. Add servers, or lower cairn_min_servers.
        quiet: true

    - name: Check that the hosts belong to one cluster
      ansible.builtin.assert:
        that: cairn_with_key | map(attribute='cluster') | unique | length <= 1
        fail_msg: >-
          The hosts have keys of different clusters. Use one inventory for each cluster. The cluster IDs are
          {{ cairn_with_key | items2dict(key_name='host', value_name='cluster') }}
        quiet: true

    - name: Check that no server is missing before creating a cluster
      ansible.builtin.assert:
        that: cairn_servers_unseen | length == 0
        fail_msg: >-
          No cluster was created, because these servers were not inspected and may already have one:
          {{ cairn_servers_unseen | join(', ') }}. Make them reachable. If you use --limit, include a
          server that has joined, or all servers for a new cluster.
        quiet: true
      when: not cairn_members

    - name: Check that no host has data before creating a cluster
      ansible.builtin.assert:
        that: cairn_with_traces | length == 0
        fail_msg: >-
          No cluster was created, because these hosts have the data or the key of an earlier cluster:
          {{ cairn_with_traces | join(', ') }}. To recover that cluster, see docs/guide/disasters.md.
        quiet: true
      when: not cairn_members

    - name: Check that the existing cluster answers
      ansible.builtin.assert:
        that: cairn_with_leader | length > 0
        fail_msg: >-
          A cluster exists on {{ cairn_members | map(attribute='host') | join(', ') }}, but it has no
          leader. Run `cairn meta ls` there, and start the metaservers that are down.
        quiet: true
      when: cairn_members | length > 0 and not cairn_resumes_init

    - name: Choose the server that hands out join lines
      ansible.builtin.set_fact:
        cairn_runs_init: "{{ not cairn_members or cairn_resumes_init }}"
        cairn_contact: >-
          {{ cairn_with_leader[0] if cairn_with_leader else
             cairn_members[0].host if cairn_members else
             cairn_servers_seen | rejectattr('metadata_only') | map(attribute='host') | first }}
