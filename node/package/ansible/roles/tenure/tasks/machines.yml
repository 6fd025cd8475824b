---
- name: Make a folder for the package
  when: tenure_lacks_package
  ansible.builtin.file:
    path: "{{ tenure_cache }}"
    state: directory
    mode: "0755"

- name: Copy the package
  when: tenure_lacks_package
  ansible.builtin.copy:
    src: "{{ tenure_package_file.stat.path }}"
    dest: "{{ tenure_copy }}"
    mode: "0644"

- name: Install the package where no node runs
  when: tenure_lacks_package and not tenure_own.running
  ansible.builtin.include_tasks: install.yml

# All stopped nodes start before any is waited for, because a node serves only with a majority.
- name: Start the nodes that exist
  when: tenure_own.node | length > 0 and not (tenure_own.running and tenure_own.enabled)
  ansible.builtin.systemd:
    name: tenure
    enabled: true
    state: started
    daemon_reload: true

- name: Wait for the nodes that were stopped
  when: tenure_own.node | length > 0 and not tenure_own.running
  ansible.builtin.include_tasks: wait.yml

- name: Note whether this node needs an upgrade
  ansible.builtin.set_fact:
    tenure_is_outdated: "{{ tenure_needs_upgrade }}"

- name: Upgrade the nodes
  when: ansible_play_batch | map('extract', hostvars, 'tenure_is_outdated') | select | list | length > 0
  ansible.builtin.include_tasks: upgrade.yml

- name: Found the cluster
  when: tenure_nodes | length == 0 and inventory_hostname == ansible_play_batch | first
  ansible.builtin.include_tasks: found.yml

- name: Add the new machines
  when: not tenure_own.node and (tenure_nodes | length > 0 or inventory_hostname != ansible_play_batch | first)
  ansible.builtin.include_tasks: join.yml

- name: Set the privileges, on one machine after the other
  when: tenure_privileges is defined
  ansible.builtin.include_tasks: privileges.yml
  loop: "{{ ansible_play_batch }}"
  loop_control:
    loop_var: tenure_turn

# This follows the joins, because only then the user has the same uid everywhere.
- name: Give the nodes their folders
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    owner: tenure
    mode: u+rwx
  loop: "{{ tenure_folders }}"
  throttle: 1
