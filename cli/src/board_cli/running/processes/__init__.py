"""Starts and watches single processes, either as new programs or forked from a fork server."""
