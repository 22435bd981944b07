"""Sets up Django for this service's tests. The fixture `database` runs a test on SQLite and on PostgreSQL."""

import pytest
from service_suite import database, postgresql_url, prepare, sqlite_url

__all__ = ["database", "postgresql_url", "sqlite_url"]

prepare("article.settings")


@pytest.fixture(autouse=True)
def _nobody_has_commented(monkeypatch: pytest.MonkeyPatch) -> None:
    """Stand in for the comment service, without which an author's deletion only empties the article."""
    monkeypatch.setattr("article.withdrawing._neighbours.put", lambda url, **query: {"is_closed": True})
