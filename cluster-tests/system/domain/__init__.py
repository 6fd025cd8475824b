"""Active Directory and MIT Kerberos, with a real domain controller or KDC."""
