"""Sets up Django and a real Valkey for the tests. The fixture `feed` applies events to the projection without Kafka."""

import importlib
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from typing import Any

import pytest
from reading_suite import Feed, bootstrap_servers, client, owners, publish, store, valkey_server
from service_suite import prepare

__all__ = ["bootstrap_servers", "client", "owners", "publish", "store", "valkey_server"]

prepare("popular.settings")


@pytest.fixture(autouse=True)
def _fresh_store(client: Any) -> Iterator[None]:
    """Drop the selectors' cached store, so that they use this test's settings. The site's time zone is Seoul's."""
    selectors = importlib.import_module("popular.selectors")
    importlib.import_module("board_rules.site_zone").announce("Asia/Seoul")
    selectors._store.cache_clear()
    yield
    selectors._store.cache_clear()


@pytest.fixture
def feed(store: Any) -> Feed:
    """Applies events to the projection without Kafka."""
    return Feed(store)


@pytest.fixture
def set_clock(monkeypatch: pytest.MonkeyPatch) -> Callable[[datetime], None]:
    return lambda time: monkeypatch.setattr("django.utils.timezone.now", lambda: time.astimezone(UTC))
