"""Regular expressions from clients, in RE2's syntax as in Kafka. Python's `re` could hold the loop for ever (docs/adr/0054)."""
