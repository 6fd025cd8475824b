"""The move from Samba."""
