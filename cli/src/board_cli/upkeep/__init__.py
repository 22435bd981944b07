"""Maintenance of stored data: backup and restore, the purge of deleted content, and republishing."""
