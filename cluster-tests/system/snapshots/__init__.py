"""Snapshots of shares, previous versions and quotas."""
