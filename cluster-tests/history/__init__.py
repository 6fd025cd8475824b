"""The check from outside: SMB and NFS clients work through three nodes under faults, and their history is checked. See docs/history.md."""
