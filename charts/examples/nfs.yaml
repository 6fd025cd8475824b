# Three nodes that serve one share to SMB clients and to the NFS clients of one network (docs/kubernetes.md).
smb:
  enabled: true
  claims: [files]
nfs:
  enabled: true
  version3: true
catalogSecret: tenure-catalog
catalog:
  share:
    - name: share
      path: /shares/files
      nfs: [10.0.0.0/24]
      nfs3: true
      nfs_path: [/srv/nfs/share]
      nfs_root_squash: true
networkPolicy:
  enabled: true
  smbClients:
    - ipBlock: {cidr: 10.0.0.0/24}
