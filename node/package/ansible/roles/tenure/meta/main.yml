---
galaxy_info:
  role_name: tenure
  namespace: tenure
  author: The Tenure developers
  description: Founds, grows and upgrades a cluster of the file server Tenure
  license: MIT OR Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [bookworm]
dependencies: []
