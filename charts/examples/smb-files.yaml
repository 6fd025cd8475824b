# Three nodes that have their share and their users in files, not in the catalog. A change of `config` restarts them.
smb:
  enabled: true
  usersSecret: tenure-users
  claims: [files]
config: |
  [[share]]
  id = 1
  name = "share"
  path = "/shares/files"
  continuously_available = true
