"""Counts the views of posts. Pages record each view in Valkey, and the worker writes the totals as rows and events."""
