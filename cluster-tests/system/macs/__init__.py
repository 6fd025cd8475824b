"""Apple's extensions of SMB."""
