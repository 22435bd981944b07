"""Maintenance of the projection: evicting articles when Valkey is nearly full. The periodic jobs are in `read_view.tasks`."""
