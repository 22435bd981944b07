"""Matches clients' regular expressions, in RE2's syntax as in Kafka. Python's `re` could block the event loop (docs/adr/0054)."""
