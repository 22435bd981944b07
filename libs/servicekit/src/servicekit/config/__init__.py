"""Reads and validates a service's configuration, from its environment and its Django settings."""
