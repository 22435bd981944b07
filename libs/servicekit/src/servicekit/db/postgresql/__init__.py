"""Django's PostgreSQL backend, with the same timeouts behind a pooler such as PgBouncer as on a direct connection (ADR 0092)."""
