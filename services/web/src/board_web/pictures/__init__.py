"""Pictures in posts and comments (ADR 0059). A text has the address of a picture; its files are in Django's default storage."""
