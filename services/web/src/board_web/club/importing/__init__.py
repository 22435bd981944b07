"""Imports the archive of a mailing list or another forum, and gives its texts to the members who wrote them (ADR 0140)."""
