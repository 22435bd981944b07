"""Disk: the port, its real implementation and a simulated implementation that knows what was fsynced."""
