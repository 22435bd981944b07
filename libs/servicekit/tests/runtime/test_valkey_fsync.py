"""Waiting for Valkey's fsync, with a fake server and clock. tests/hosts cuts the power of a real one."""

from itertools import count
from types import SimpleNamespace
from unittest.mock import MagicMock, Mock

import pytest
from redis import exceptions
from servicekit.runtime import valkey_fsync

IDLE = {"aof_pending_bio_fsync": 0, "aof_last_write_status": "ok"}
RUNNING, FAILED = IDLE | {"aof_pending_bio_fsync": 1}, IDLE | {"aof_last_write_status": "err"}


@pytest.fixture
def client(monkeypatch: pytest.MonkeyPatch) -> Mock:
    connect = MagicMock()
    monkeypatch.setattr(valkey_fsync, "client_for", connect)
    monkeypatch.setattr(valkey_fsync, "time", SimpleNamespace(monotonic=count().__next__, sleep=Mock()))
    return connect().__enter__()


@pytest.mark.parametrize("states", [[RUNNING, IDLE, RUNNING, IDLE], [{}, {}]], ids=["slow disk", "no append-only file"])
def test_an_fsync_that_began_earlier_does_not_count(client: Mock, states: list[dict[str, object]]) -> None:
    client.info.side_effect = states
    valkey_fsync.wait_for_fsync("redis://valkey")
    assert client.info.call_count == len(states)


@pytest.mark.parametrize("state", [RUNNING, FAILED])
def test_an_fsync_that_hangs_or_fails_is_an_error(client: Mock, state: dict[str, object]) -> None:
    client.info.return_value = state
    with pytest.raises(exceptions.TimeoutError, match="check its disk"):
        valkey_fsync.wait_for_fsync("redis://valkey")
