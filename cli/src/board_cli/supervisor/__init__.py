"""The process behind `board up`, with its control port and its timer for the purge, and the health of what it runs."""
