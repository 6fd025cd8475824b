---
- name: Find the leader # noqa: run-once[task]
  ansible.builtin.command: tenure status --output json
  delegate_to: "{{ tenure_running | first }}"
  run_once: true
  register: tenure_before
  changed_when: false
  retries: "{{ tenure_tries }}"
  delay: "{{ tenure_pause_seconds }}"
  until: tenure_before.rc == 0

# The leader is last, so that leadership moves once.
- name: Upgrade one node after the other
  ansible.builtin.include_tasks: upgrade_one.yml
  vars:
    tenure_leader: >-
      {{ tenure_nodes | selectattr('value.node', 'eq', (tenure_before.stdout | from_json).leader) | map(attribute='key') | list }}
  loop: "{{ ansible_play_batch | reject('in', tenure_leader) | list + ansible_play_batch | select('in', tenure_leader) | list }}"
  loop_control:
    loop_var: tenure_turn
