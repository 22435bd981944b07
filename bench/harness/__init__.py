"""Shared benchmark machinery: broker clusters, client processes, networks, prepared logs and resource usage."""
