"""Assembles a node from its parts, and starts and stops them in order. Start reading at `broker`."""
