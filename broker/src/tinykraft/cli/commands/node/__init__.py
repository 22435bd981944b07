"""The commands that prepare and run a node: `start`, `format` and `random-uuid`."""
