"""The purge, which erases deleted and overwritten content from every file of the board (ADR 0049)."""
