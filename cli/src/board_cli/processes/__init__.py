"""Starts and watches single processes, either as new programs or as copies of a fork server."""
