"""What the programs `file-systems` and `network` share: SMB clients, mounts, and the runner of checks."""
