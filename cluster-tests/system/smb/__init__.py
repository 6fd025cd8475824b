"""The SMB server, with the clients and the test suite of others."""
