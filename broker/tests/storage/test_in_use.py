"""Tests that only Windows' lasting refusal of an open file becomes an `InUseError`, which the broker survives."""

import errno
from unittest.mock import Mock

import pytest
from tinykraft.storage import system_calls
from tinykraft.storage.port import InUseError


@pytest.mark.parametrize(("in_use", "kind", "calls"), [({errno.EACCES}, InUseError, 3), (set(), PermissionError, 1)])
def test_a_refusal_that_lasts(in_use: set[int], kind: type[OSError], calls: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(system_calls, "IN_USE", in_use)
    remove = Mock(side_effect=PermissionError(errno.EACCES, "Access is denied", "log"))
    with pytest.raises(PermissionError) as refusal:
        system_calls.retry_while_in_use(remove, "log", timeout_s=2 * system_calls.IN_USE_POLL_S)
    assert (type(refusal.value), refusal.value.filename, remove.call_count) == (kind, "log", calls)
