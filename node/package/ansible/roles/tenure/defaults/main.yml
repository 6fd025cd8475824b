---
# meta/argument_specs.yml describes each variable.
tenure_group: tenure
tenure_mounts: []
tenure_folders: []
tenure_catalog: {}
tenure_accept_risks: false
tenure_listen: ""
tenure_smb: ""
tenure_share_roots: []
tenure_wait_seconds: 300
