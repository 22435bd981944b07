"""The checks and preparations of a start: free ports and disk space, keys, tables, topics and feature levels."""
