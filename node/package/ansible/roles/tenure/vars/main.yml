---
# The survey sets tenure_machines, which has an entry for each machine that has answered.
tenure_own: "{{ tenure_machines[inventory_hostname] }}"
tenure_nodes: "{{ tenure_machines | dict2items | selectattr('value.node') | list }}"
tenure_running: "{{ tenure_nodes | selectattr('value.running') | map(attribute='key') | list }}"
# The machines that can give a token: those that ran or that the play has started, or the founder.
tenure_members: >-
  {{ tenure_running + tenure_nodes | map(attribute='key') | select('in', ansible_play_batch) | list
     if tenure_nodes else ansible_play_batch[:1] }}
tenure_silent: "{{ groups[tenure_group] | reject('in', tenure_machines) | list }}"
tenure_lacks_package: "{{ tenure_own.package != tenure_package_file.stat.checksum }}"
tenure_needs_upgrade: "{{ tenure_own.running and (tenure_lacks_package or tenure_own.runs_old_program) }}"

tenure_cache: /var/cache/tenure-ansible
tenure_format: "{{ tenure_package | splitext | last }}"
tenure_copy: "{{ tenure_cache }}/tenure{{ tenure_format }}"

tenure_pause_seconds: 2
tenure_tries: "{{ [tenure_wait_seconds | int // tenure_pause_seconds, 1] | max }}"

tenure_node_options: >-
  {{ (['--listen=' ~ tenure_listen] if tenure_listen else [])
     + (['--smb=' ~ tenure_smb] if tenure_smb else [])
     + tenure_share_roots | map('regex_replace', '^', '--share-root=') | list }}
tenure_privilege_words: "{{ tenure_privileges | default([]) | join(',') or 'none' }}"
