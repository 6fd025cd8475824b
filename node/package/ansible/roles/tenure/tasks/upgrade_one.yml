---
- name: Upgrade the node whose turn it is
  when: inventory_hostname == tenure_turn and tenure_is_outdated
  block:
    - name: Wait until the cluster can spare a node
      ansible.builtin.import_tasks: spare.yml

    # A package that cannot be installed ends the run here, while the node still serves.
    - name: Install the new package
      when: tenure_lacks_package
      ansible.builtin.import_tasks: install.yml

    - name: Read the state before the restart
      ansible.builtin.command: tenure status --output json
      register: tenure_former
      changed_when: false

    - name: Drain the node
      when: not (tenure_former_members | selectattr('node', 'eq', tenure_own.node) | first).drained_until_resume
      ansible.builtin.command: tenure node drain {{ tenure_own.node }}
      vars:
        tenure_former_members: "{{ (tenure_former.stdout | from_json).members }}"
      changed_when: true

    - name: Restart the node
      ansible.builtin.systemd:
        name: tenure
        state: restarted
        daemon_reload: true

    - name: Wait for the upgraded node
      ansible.builtin.import_tasks: wait.yml

    - name: Wait until the node serves the shares that it served before
      ansible.builtin.command: tenure status --output json
      register: tenure_status
      changed_when: false
      retries: "{{ tenure_tries }}"
      delay: "{{ tenure_pause_seconds }}"
      until: >-
        tenure_status.rc == 0
        and (tenure_status.stdout | from_json).shares | rejectattr('served_by', 'contains', tenure_own.node)
            | selectattr('name', 'in', tenure_former_shares) | list | length == 0
      vars:
        tenure_former_shares: >-
          {{ (tenure_former.stdout | from_json).shares | selectattr('served_by', 'contains', tenure_own.node)
             | map(attribute='name') | list }}
