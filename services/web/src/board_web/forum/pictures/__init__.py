"""Pictures and attachments (ADR 0059). A text holds only their URL, and the files are in Django's default storage."""
