"""Maintenance of a service's data: backups, imports, erasing deleted data, and publishing a database again."""
