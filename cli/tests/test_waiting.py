"""Tests of polling with a deadline, on a fake clock that only `sleep` advances.

The arguments of `attempts`, and of `wait_until` after its condition, are the timeout and the pause between attempts, in seconds.
"""

from types import SimpleNamespace

import pytest
from board_cli import waiting
from board_cli.waiting import attempts, wait_until


@pytest.fixture(autouse=True)
def pauses(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    slept: list[float] = []
    monkeypatch.setattr(waiting, "time", SimpleNamespace(monotonic=lambda: sum(slept), sleep=slept.append))
    return slept


def test_last_attempt_is_the_first_after_the_deadline(pauses: list[float]) -> None:
    assert [sum(pauses) for _ in attempts(5, 2)] == [0, 2, 4, 6]


def test_expired_timeout_still_allows_one_attempt() -> None:
    assert wait_until(lambda: True, -1, 1)
    assert not wait_until(lambda: False, -1, 1)


def test_wait_ends_as_soon_as_the_condition_is_true(pauses: list[float]) -> None:
    assert wait_until(lambda: len(pauses) == 2, 60, 1)
    assert pauses == [1, 1]


def test_exception_from_check_cancels_the_wait(pauses: list[float]) -> None:
    with pytest.raises(ZeroDivisionError):
        wait_until(lambda: False, 60, 1, check=lambda: 1 / 0)
    assert pauses == []
