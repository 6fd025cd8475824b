---
- name: Read the package's checksum
  ansible.builtin.stat:
    path: "{{ lookup('ansible.builtin.first_found', tenure_package, errors='ignore') | default(tenure_package, true) }}"
    checksum_algorithm: sha256
    follow: true
  delegate_to: localhost
  become: false
  vars:
    # An inventory's ansible_become would override the keyword.
    ansible_become: false
  register: tenure_package_file

- name: Check the variables
  ansible.builtin.assert:
    that: item.holds
    fail_msg: "{{ item.otherwise }}"
    quiet: true
  loop:
    - holds: "{{ tenure_package_file.stat.isreg | default(false) and tenure_format in ['.deb', '.rpm'] }}"
      otherwise: tenure_package has to name a .deb or an .rpm on the machine that runs Ansible
    - holds: "{{ inventory_hostname in groups[tenure_group] | default([]) }}"
      otherwise: this machine is not in the group {{ tenure_group }}; name its cluster's group in tenure_group
    # TOML has no null, and leaving such a key out could open a share.
    - holds: >-
        {{ tenure_catalog | to_json is not search('[^\\\\]": null') }}
      otherwise: tenure_catalog has a key without a value
  loop_control:
    label: ""

# With --limit the play lacks some machines. They are asked too, or a new machine would found a
# second cluster.
- name: Ask each machine of the group for its node
  when: inventory_hostname == ansible_play_batch | first
  tenure_machine:
    cache: "{{ tenure_cache }}"
    mounts: "{{ tenure_mounts }}"
  delegate_to: "{{ item }}"
  loop: "{{ groups[tenure_group] }}"
  # With run_once or any_errors_fatal, Ansible would end the play at a machine that does not answer.
  any_errors_fatal: false
  ignore_unreachable: true
  register: tenure_survey

- name: Stop, since the survey has failed
  ansible.builtin.assert:
    that: hostvars[ansible_play_batch | first].tenure_survey is not skipped
    fail_msg: A machine could not describe its node. The task above says why
    quiet: true

- name: Note the answers
  ansible.builtin.set_fact:
    tenure_machines: "{{ hostvars[ansible_play_batch | first].tenure_survey.results | selectattr('machine', 'defined') | items2dict('item', 'machine') }}"

- name: Check that the machines of the play answer
  ansible.builtin.assert:
    that: inventory_hostname in tenure_machines
    fail_msg: "This machine does not answer. To go on without it, pass --limit '!{{ inventory_hostname }}'"
    quiet: true

- name: Check that the machines can form one cluster
  ansible.builtin.assert:
    that: item.holds
    fail_msg: "{{ item.otherwise }}"
    quiet: true
  loop:
    - holds: "{{ tenure_own.unmounted | length == 0 }}"
      otherwise: mount {{ tenure_own.unmounted | join(' and ') }} first
    - holds: "{{ tenure_nodes | rejectattr('value.cluster', 'eq', tenure_cluster) | list | length == 0 }}"
      otherwise: >-
        {{ tenure_nodes | rejectattr('value.cluster', 'eq', tenure_cluster) | map(attribute='key') | join(', ') }}:
        the node is not of the cluster {{ tenure_cluster }}
    - holds: "{{ tenure_nodes | map(attribute='value.authority') | select | unique | list | length <= 1 }}"
      otherwise: the group has nodes of several clusters that are named {{ tenure_cluster }}
    - holds: "{{ tenure_nodes | length > 0 or tenure_silent | length == 0 }}"
      otherwise: >-
        {{ tenure_silent | join(', ') }} may have the cluster already. A new one is founded only if
        all machines answer
  loop_control:
    label: ""
