"""A server tends database connections around each request only if its service has a database."""

from unittest.mock import Mock

import pytest
from django import db
from django.core import signals
from servicekit.rest import wsgi


@pytest.fixture
def finished(monkeypatch: pytest.MonkeyPatch) -> signals.Signal:
    """Stand in for Django's signals of a request, so that other tests keep their receivers."""
    for name in ("request_started", "request_finished"):
        monkeypatch.setattr(signals, name, signals.Signal())
    signals.request_finished.connect(db.close_old_connections)
    return signals.request_finished


@pytest.mark.parametrize(
    ("engines", "is_tended"),
    [([wsgi.NO_DATABASE], False), (["django.db.backends.sqlite3"], True), ([wsgi.NO_DATABASE, "other.engine"], True)],
)
def test_connections_are_tended_unless_no_database_is_configured(
    finished: signals.Signal, monkeypatch: pytest.MonkeyPatch, engines: list[str], is_tended: bool
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(db, "connections", Mock(settings={engine: {"ENGINE": engine} for engine in engines}))
        wsgi._skip_database_signals_if_unused()
    assert finished.has_listeners() == is_tended
