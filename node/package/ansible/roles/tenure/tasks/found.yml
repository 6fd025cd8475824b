---
# The output has a token. So it is hidden, and the next task shows the error alone.
- name: Run tenure init
  ansible.builtin.command:
    argv: "{{ ['tenure', 'init', '--output=json', '--cluster=' ~ tenure_cluster] + tenure_first_privileges + tenure_node_options }}"
  vars:
    tenure_first_privileges: "{{ ['--privileges=' ~ tenure_privilege_words] if tenure_privileges | default([]) else [] }}"
  register: tenure_set_up
  changed_when: tenure_set_up.rc == 0
  failed_when: false
  no_log: true

- name: Stop, since tenure init has failed
  when: tenure_set_up.rc != 0
  ansible.builtin.fail:
    msg: "{{ tenure_set_up.stderr }}"

- name: Start the first node
  ansible.builtin.import_tasks: start.yml
