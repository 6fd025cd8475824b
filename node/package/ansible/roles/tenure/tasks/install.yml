---
# Two builds can have one version number, and Ansible's modules would skip the second. Both commands
# refuse an older version, keep the node's configuration, and restart nothing.
- name: Install the Debian package # noqa: command-instead-of-module
  when: tenure_format == '.deb'
  ansible.builtin.command:
    argv:
      - apt-get
      - install
      - --yes
      - --reinstall
      - --no-remove
      - --option=DPkg::Lock::Timeout={{ tenure_wait_seconds }}
      - --option=DPkg::Options::=--force-confold
      - "{{ tenure_copy }}"
  environment:
    DEBIAN_FRONTEND: noninteractive
    # Otherwise needrestart would restart the node as soon as its program is replaced.
    NEEDRESTART_SUSPEND: "1"
  changed_when: true

- name: Install the RPM
  when: tenure_format == '.rpm'
  # Only dnf fetches what a first installation depends on, but it would also downgrade.
  ansible.builtin.shell: >-
    if rpm --query --quiet tenure; then rpm --upgrade --replacepkgs {{ tenure_copy | quote }};
    else dnf install --assumeyes {{ tenure_copy | quote }}; fi
  changed_when: true

- name: Record which package is installed
  ansible.builtin.copy:
    content: "{{ tenure_package_file.stat.checksum }}\n"
    dest: "{{ tenure_cache }}/installed"
    mode: "0644"
