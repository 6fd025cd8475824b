"""An operator's tasks: setting up, the catalog, certificates, restores and upgrades."""
