"""Detects that the Kafka log and a database disagree, and publishes the database's current state again (ADR 0048)."""
