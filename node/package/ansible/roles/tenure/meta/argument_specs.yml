---
argument_specs:
  main:
    short_description: Founds, grows and upgrades a cluster of Tenure
    options:
      tenure_package:
        description: The .deb or .rpm, on the machine that runs Ansible. Another file means an upgrade.
        type: str
        required: true
      tenure_cluster:
        description: The cluster's name, which cannot change later.
        type: str
        required: true
      tenure_group:
        description: The inventory's group that has all machines of this cluster, and no others.
        type: str
        default: tenure
      tenure_mounts:
        description: The mount points of the storage. The role stops if a machine lacks one.
        type: list
        elements: str
        default: []
      tenure_folders:
        description: Folders that the user tenure is to own, so that nodes can make shares in them.
        type: list
        elements: str
        default: []
      tenure_catalog:
        description: The document for `tenure apply`. If it is empty, the catalog is left alone.
        type: dict
        default: {}
      tenure_accept_risks:
        description: Confirms a change of the catalog that exposes files or deletes data.
        type: bool
        default: false
      tenure_privileges:
        description: The nodes' privileges. If it is not set, a cluster keeps those that it has.
        type: list
        elements: str
        choices: [unix, quotas, devices]
      tenure_listen:
        description: The option --listen of a new node.
        type: str
        default: ""
      tenure_smb:
        description: The option --smb of a new node.
        type: str
        default: ""
      tenure_share_roots:
        description: The options --share-root of a new node.
        type: list
        elements: str
        default: []
      tenure_wait_seconds:
        description: About how long to wait for a node to serve, or for the cluster to spare one.
        type: int
        default: 300
