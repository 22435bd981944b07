"""A secured board: its secrets, the settings of its brokers, and the rights of each service (docs/security.md)."""
