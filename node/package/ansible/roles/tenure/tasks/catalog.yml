---
# The document can hold passwords. So it goes through standard input in a hidden task, and the next
# tasks show what the command has printed, which has none.
- name: Run tenure apply # noqa: run-once[task]
  ansible.builtin.command:
    argv: >-
      {{ ['tenure', 'apply', '-', '--output=json']
         + (['--dry-run'] if ansible_check_mode else ['--yes'] if tenure_accept_risks | bool else []) }}
    stdin: "{{ lookup('ansible.builtin.template', 'catalog.toml.j2') }}"
  delegate_to: "{{ (tenure_running if ansible_check_mode else ansible_play_batch) | first }}"
  run_once: true
  check_mode: false
  register: tenure_applied
  changed_when: false
  failed_when: false
  no_log: true

- name: Stop, since tenure apply has failed # noqa: run-once[task]
  when: tenure_applied.rc | default(1) != 0
  ansible.builtin.fail:
    msg: "{{ tenure_applied.stderr_lines | default(['The command did not run.']) + tenure_applied.stdout_lines | default([]) }}"
  run_once: true

- name: Show the changes of the catalog # noqa: run-once[task]
  when: tenure_outcome.changed or tenure_outcome.warnings | length > 0
  ansible.builtin.debug:
    msg: "{{ tenure_outcome }}"
  vars:
    tenure_outcome: "{{ tenure_applied.stdout | from_json }}"
  run_once: true
  changed_when: tenure_outcome.changed
