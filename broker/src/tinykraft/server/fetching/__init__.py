"""Support for the Fetch handler: incremental fetch sessions, and what consumers and followers may read."""
