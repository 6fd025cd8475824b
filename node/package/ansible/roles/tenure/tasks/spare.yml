---
- name: Run tenure upgrade check
  ansible.builtin.command: tenure upgrade check
  register: tenure_spare
  changed_when: false
  retries: "{{ tenure_tries }}"
  delay: "{{ tenure_pause_seconds }}"
  until: tenure_spare.rc == 0
