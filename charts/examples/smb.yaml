# Three nodes that serve a share to SMB clients. The secret tenure-catalog has the user alice (docs/kubernetes.md).
smb:
  enabled: true
  claims: [files]
catalogSecret: tenure-catalog
catalog:
  share:
    - name: share
      path: /shares/files
      allow: [staff]
      continuously_available: true
  group:
    - name: staff
      members: [alice]
