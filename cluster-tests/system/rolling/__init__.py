"""Rolling upgrades, judged by the SMB and NFS clients of Linux."""
