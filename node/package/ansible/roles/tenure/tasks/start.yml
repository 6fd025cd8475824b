---
- name: Note the node's id
  ansible.builtin.set_fact:
    tenure_id: "{{ (tenure_set_up.stdout | from_json).node }}"
  no_log: true

- name: Let the service write below the share roots
  when: tenure_share_roots | length > 0
  ansible.builtin.copy:
    content: |
      [Service]
      {% for root in tenure_share_roots %}
      ReadWritePaths="-{{ root | replace('%', '%%') }}"
      {% endfor %}
    dest: /etc/systemd/system/tenure.service.d/share-roots.conf
    mode: "0644"

- name: Start the new node
  ansible.builtin.systemd:
    name: tenure
    enabled: true
    state: started
    daemon_reload: true

- name: Wait for the new node
  ansible.builtin.import_tasks: wait.yml
