"""Tests of polling with a deadline, on a fake clock that only `sleep` advances.

The arguments of `attempts`, and of `wait_until` after its condition, are the timeout and the pause between attempts, in seconds.
"""

from collections.abc import Iterator

import pytest
from board_cli import waiting
from board_cli.waiting import ATTEMPT_SECONDS_MAX, Reminder, StallTimeout, attempts, wait_until


@pytest.fixture(autouse=True)
def pauses(clock: list[float]) -> list[float]:
    return clock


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


def seconds_until_stall(timeout: StallTimeout, amounts: list[int]) -> int:
    """Report one amount of remaining work per second, and then repeat the last."""
    seconds = -1
    for seconds, _ in enumerate(timeout.attempts(1)):
        timeout.note(amounts[min(seconds, len(amounts) - 1)])
    return seconds


def test_stall_timeout_counts_from_the_last_progress() -> None:
    assert seconds_until_stall(StallTimeout(3), [9, 9, 9, 8, 8, 8, 7]) == 6 + 4


def test_amount_that_rises_and_falls_again_is_no_progress() -> None:
    assert seconds_until_stall(StallTimeout(3), [5, 9, 7, 5] * 10) == 4


def test_endless_progress_is_bounded() -> None:
    assert seconds_until_stall(StallTimeout(3, 20), list(range(100, 0, -1))) == 21


def test_reminder_is_due_every_five_seconds() -> None:
    reminder = Reminder()
    assert [reminder.line("waiting") for _ in attempts(11, 1) if reminder.is_due()] == ["waiting (5 s)", "waiting (10 s)"]


def test_freeze_during_an_attempt_counts_little_toward_a_timeout(pauses: list[float]) -> None:
    def count(polling: Iterator[None]) -> int:
        next(polling)
        pauses.append(30 * 86_400)
        return len(list(polling))

    assert count(attempts(ATTEMPT_SECONDS_MAX + 5, 1)) == count(StallTimeout(ATTEMPT_SECONDS_MAX + 5).attempts(1)) == 6


def test_freezes_between_attempts_count_little_but_the_wait_stays_bounded(
    pauses: list[float], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(waiting.time, "sleep", lambda seconds: pauses.append(seconds + 86_400))
    assert len(list(attempts(5, 1))) == len(list(StallTimeout(2 * ATTEMPT_SECONDS_MAX).attempts(1))) == 4
