# Three nodes that serve a share with Unix permissions (docs/permissions.md). They run as root, with six capabilities.
smb:
  enabled: true
  claims: [files]
catalogSecret: tenure-catalog
catalog:
  share:
    - name: share
      path: /shares/files
      permissions: unix
podSecurityContext:
  runAsNonRoot: false
  runAsUser: 0
  runAsGroup: 0
  # Kubernetes would give all files of a claim to this group.
  fsGroup: null
  fsGroupChangePolicy: null
securityContext:
  capabilities:
    add: [CHOWN, DAC_OVERRIDE, FOWNER, FSETID, SETUID, SETGID]
