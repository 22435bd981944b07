"""Describes one board: its processes, ports and addresses, and the files in its data directory."""
