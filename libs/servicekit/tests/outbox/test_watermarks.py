"""An outbox's watermark is the time before which all of its events have reached Kafka. It is kept in Valkey."""

import time
from unittest.mock import Mock

import pytest
from redis import exceptions
from servicekit.outbox import watermarks


def test_outage_of_valkey_counts_as_lag_and_delays_only_the_first_call(monkeypatch: pytest.MonkeyPatch) -> None:
    command = Mock(side_effect=exceptions.ConnectionError("timed out"))
    monkeypatch.setattr(watermarks, "_client", lambda *_: Mock(execute_command=command))
    monkeypatch.setattr(watermarks, "QUIET_SECONDS", 3600)
    marks = watermarks.Watermarks()
    marks.store("article", time.time())
    assert not marks.is_recent("article", 3600)
    assert command.call_count == 1
