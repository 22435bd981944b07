"""Maintenance of the projection: comparing it with the owning services, and evicting articles when Valkey is nearly full."""
