"""Django's SQLite backend, with checkpoints that lose no commit on any version of SQLite (ADR 0148)."""
