"""The purge: after it, what was deleted or edited away is in no file of the board (ADR 0049)."""
