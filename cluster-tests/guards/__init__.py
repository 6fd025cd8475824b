"""Checks that each rule of access binds each way to a file, that no client can take a node, and that certificates can be revoked."""
