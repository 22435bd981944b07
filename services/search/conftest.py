"""Sets up Django for the search service's tests, which run on SQLite and on PostgreSQL."""

import importlib
from typing import Any

import pytest
from reading_suite import bootstrap_servers, publish
from service_suite import database, postgresql_url, prepare, sqlite_url

__all__ = ["bootstrap_servers", "database", "postgresql_url", "publish", "sqlite_url"]

prepare("search.settings")


@pytest.fixture
def index(database: Any, monkeypatch: pytest.MonkeyPatch) -> Any:
    """An empty index. Its clock stands still, so it stays current however slow the machine is."""
    searching = importlib.import_module("searching")
    monkeypatch.setattr("search.positions.now_ms", lambda: searching.NOW_MS)
    monkeypatch.setattr("search.rebuilding.now_ms", lambda: searching.NOW_MS)
    made = searching.Index()
    made.indexing.store.empty()
    return made
