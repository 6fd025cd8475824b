"""Figures beside Samba with CTDB and NFS-Ganesha. They depend on the machine."""
