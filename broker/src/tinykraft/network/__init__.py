"""Connections: the port, its real implementation on uvloop and its simulated implementation."""
