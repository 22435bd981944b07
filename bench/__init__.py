"""Benchmarks of the broker and of the message board. `run.py` is the entry point, and README.md lists the commands."""
