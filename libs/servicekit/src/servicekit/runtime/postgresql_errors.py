"""Reads and names PostgreSQL's error codes. Unlike `outages`, it does not load Valkey's client, so `dump_rows` stays small."""

from django.db import Error

LOCK_NOT_AVAILABLE = "55P03"  # The lock_timeout has expired.
QUERY_CANCELED = "57014"  # The statement_timeout has expired, or another session has cancelled the statement.


def sqlstate(error: Error) -> str:
    """Return PostgreSQL's code of the error, or an empty string. psycopg calls it `sqlstate`, and psycopg2 `pgcode`."""
    return str(getattr(error.__cause__, "sqlstate", None) or getattr(error.__cause__, "pgcode", None) or "")
