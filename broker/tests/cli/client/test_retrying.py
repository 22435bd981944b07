"""Tests which errors `with_retries` retries, and for how long.

`with_retries(call, retriable_codes, timeout_s)` repeats a call while it raises a `KafkaError` with one of these codes.
"""

from types import SimpleNamespace
from typing import Any

import pytest
from tinykraft.cli.client import retrying
from tinykraft.cli.client.retrying import through_failover, with_retries
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

RETRIABLE = {ErrorCode.COORDINATOR_NOT_AVAILABLE}


class FlakyCall:
    """A callable that raises the given errors in turn, and then returns "done"."""

    def __init__(self, *codes: ErrorCode) -> None:
        self.left = list(codes)
        self.asked = 0

    def __call__(self) -> str:
        self.asked += 1
        if self.left:
            raise KafkaError(self.left.pop(0))
        return "done"


@pytest.fixture(autouse=True)
def short_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(retrying, "PAUSE_S", 0.001)


def test_retriable_errors_are_retried_until_success() -> None:
    responses = FlakyCall(*[ErrorCode.COORDINATOR_NOT_AVAILABLE] * 3)
    assert with_retries(responses, RETRIABLE, 60) == "done"
    assert responses.asked == 4


def test_other_errors_are_raised_without_a_retry() -> None:
    responses = FlakyCall(ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.INVALID_GROUP_ID)
    with pytest.raises(KafkaError, match="INVALID_GROUP_ID"):
        with_retries(responses, RETRIABLE, 60)
    assert responses.asked == 2


def test_last_error_is_raised_after_the_deadline() -> None:
    responses = FlakyCall(*[ErrorCode.COORDINATOR_NOT_AVAILABLE] * 1000)
    with pytest.raises(KafkaError, match="COORDINATOR_NOT_AVAILABLE"):
        with_retries(responses, RETRIABLE, 0.01)
    assert 1 <= responses.asked < 1000


def test_long_wait_for_a_failover_is_reported(capsys: pytest.CaptureFixture[str]) -> None:
    responses = FlakyCall(*[ErrorCode.NOT_CONTROLLER] * 11)
    clock: Any = SimpleNamespace(monotonic=lambda: responses.asked, sleep=lambda seconds: None)  # A request takes one second.
    assert through_failover(responses, clock) == "done"
    assert capsys.readouterr() == ("", "".join(f"Waiting for a broker or the controller to answer ({n} s).\n" for n in (5, 10)))
