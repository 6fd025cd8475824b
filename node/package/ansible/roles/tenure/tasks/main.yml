---
- name: Bring the cluster in line with the inventory
  # After a failure on one machine, no other machine may stop its node.
  any_errors_fatal: true
  block:
    - name: Look at all machines
      ansible.builtin.import_tasks: survey.yml

    - name: Say what a real run would do
      when: ansible_check_mode
      ansible.builtin.import_tasks: preview.yml

    - name: Change the machines
      when: not ansible_check_mode
      ansible.builtin.import_tasks: machines.yml

    - name: Apply the catalog
      when: tenure_catalog | length > 0 and (tenure_running | length > 0 or not ansible_check_mode)
      ansible.builtin.include_tasks: catalog.yml
