"""What the programs `file-systems`, `network` and `history` share: SMB clients, mounts, and the runner of checks."""
