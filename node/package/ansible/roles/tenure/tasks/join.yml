---
- name: Check that a member runs
  ansible.builtin.assert:
    that: tenure_members | length > 0
    fail_msg: No node of the cluster runs. Start one, or include its machine in --limit
    quiet: true

# The tasks that handle a token are hidden, so a further task shows each one's error.
- name: Ask a member for a token
  ansible.builtin.command: tenure token
  delegate_to: "{{ tenure_members | first }}"
  register: tenure_token
  changed_when: tenure_token.rc == 0
  failed_when: false
  no_log: true

- name: Stop, since no member gives a token
  when: tenure_token.rc != 0
  ansible.builtin.fail:
    msg: "{{ tenure_token.stderr }}"

- name: Run tenure join
  ansible.builtin.command:
    argv: "{{ ['tenure', 'join', '--output=json', tenure_token.stdout] + tenure_node_options }}"
  # One at a time, the nodes get their ids in the order of the inventory.
  throttle: 1
  register: tenure_set_up
  changed_when: tenure_set_up.rc == 0
  failed_when: false
  no_log: true

- name: Stop, since tenure join has failed
  when: tenure_set_up.rc != 0
  ansible.builtin.fail:
    msg: "{{ tenure_set_up.stderr | replace(tenure_token.stdout, 'TOKEN') }}"

- name: Start the node
  ansible.builtin.import_tasks: start.yml
