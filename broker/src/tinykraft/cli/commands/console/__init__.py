"""The commands that produce lines as records and print records: `console-producer` and `console-consumer`."""
