"""Imports the archive of a mailing list or another forum (ADR 0140)."""
