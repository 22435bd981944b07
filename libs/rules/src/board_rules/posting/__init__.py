"""Limits on how much a member posts, for the services that store what people write (ADR 0020). Needs `servicekit.ids`."""
