"""The commands for dynamic settings, users, quotas and permissions: `configs` and `acls`."""
