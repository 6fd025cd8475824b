---
- name: Name the changes of this machine
  ansible.builtin.debug:
    msg: A real run would {{ item.step }}
  changed_when: true
  when: item.is_due
  loop:
    - {step: install the package, is_due: "{{ tenure_lacks_package }}"}
    - {step: drain and restart the node, is_due: "{{ tenure_needs_upgrade }}"}
    - {step: make this machine a node, is_due: "{{ not tenure_own.node }}"}
    - {step: enable and start the node, is_due: "{{ not (tenure_own.running and tenure_own.enabled) }}"}
  loop_control:
    label: "{{ item.step }}"

- name: Ask whether the privileges would change
  when: tenure_privileges is defined and tenure_own.running and not tenure_needs_upgrade
  ansible.builtin.include_tasks: privileges.yml
  vars:
    tenure_turn: "{{ inventory_hostname }}"
