---
# The command itself restarts the node only if the cluster can spare it, and waits until it serves.
- name: Run tenure node privileges
  when: inventory_hostname == tenure_turn
  ansible.builtin.command: >-
    tenure node privileges {{ tenure_privilege_words }} --output json {{ '--dry-run' if ansible_check_mode else '--yes' }}
  check_mode: false
  register: tenure_privileged
  changed_when: tenure_privileged.rc == 0 and (tenure_privileged.stdout | from_json).changed
