---
- name: Wait until the node serves
  block:
    - name: Ask for the node's state
      ansible.builtin.command: tenure status --output json
      register: tenure_status
      changed_when: false
      retries: "{{ tenure_tries }}"
      delay: "{{ tenure_pause_seconds }}"
      # A node that an operator has drained until its resume stays drained.
      until: >-
        tenure_status.rc == 0
        and ((tenure_status.stdout | from_json).members | selectattr('node', 'eq', tenure_id | default(tenure_own.node))
             | selectattr('up') | selectattr('serving', 'search', '^ready$|drained') | list | length == 1)
  rescue:
    - name: Read the cluster's status
      ansible.builtin.command: tenure status
      register: tenure_status
      changed_when: false
      failed_when: false

    - name: Stop, since the node does not serve
      ansible.builtin.fail:
        msg: "{{ ['The node does not serve. See journalctl -u tenure.'] + tenure_status.stdout_lines + tenure_status.stderr_lines }}"
