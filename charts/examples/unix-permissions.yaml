# Lets the nodes serve shares with `permissions: unix` (docs/permissions.md). They run as root, with
# six capabilities. Give Helm this file after your own values: it has no share, so yours stay.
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
