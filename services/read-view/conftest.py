"""Sets up Django and a real Valkey. `owners` fakes the article and comment services, and `feed` applies events without Kafka."""

import importlib
from collections.abc import Iterator
from typing import Any

import pytest
from reading_suite import Feed, bootstrap_servers, client, owners, publish, store, valkey_server
from service_suite import prepare

__all__ = ["bootstrap_servers", "client", "owners", "publish", "store", "valkey_server"]

prepare("read_view.settings")


@pytest.fixture
def no_owner(settings: Any) -> None:
    """Point the URLs of the article and comment services at a closed port."""
    settings.ARTICLE_URL = settings.COMMENT_URL = "http://127.0.0.1:1"


@pytest.fixture(autouse=True)
def _fresh_store(client: Any) -> Iterator[None]:
    """Drop the selectors' cached store and client, so that they use this test's settings."""
    results = importlib.import_module("read_view.results")
    for held in (results.projection_store, results.owning_services):
        held.cache_clear()
    yield
    for held in (results.projection_store, results.owning_services):
        held.cache_clear()


@pytest.fixture
def feed(store: Any) -> Feed:
    """Applies events to the projection without Kafka."""
    return Feed(store)
