"""The commands for topics and their offsets: `topics`, `get-offsets` and `delete-records`."""
