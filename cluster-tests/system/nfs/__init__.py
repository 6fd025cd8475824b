"""The NFS server."""
