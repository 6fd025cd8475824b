"""Active Directory, with a real domain controller."""
