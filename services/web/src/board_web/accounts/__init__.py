"""User accounts, passwords and tokens. This app has no pages of its own."""
