"""Limits on what clients may use: bytes per second, connections, memory for requests, and the event loop's time."""
