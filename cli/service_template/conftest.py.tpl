"""Sets up Django for this service's tests. The fixture `database` runs a test on SQLite and on PostgreSQL."""

from service_suite import database, postgresql_url, prepare, sqlite_url

__all__ = ["database", "postgresql_url", "sqlite_url"]

prepare("$package.settings")
