"""Tests `wait_until`, the polling loop of the test helpers, with a fake clock.

The arguments are `wait_until(check, timeout message, timeout in seconds, seconds between checks)`.
"""

from types import SimpleNamespace

import pytest
from tinykraft.testing import waiting
from tinykraft.testing.waiting import wait_until


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    """A replacement for the module `time`, which advances only in `sleep`."""
    fake = SimpleNamespace(now=0, monotonic=lambda: fake.now, sleep=lambda seconds: setattr(fake, "now", fake.now + seconds))
    monkeypatch.setattr(waiting, "time", fake)
    return fake


def test_first_true_result_is_returned(clock: SimpleNamespace) -> None:
    assert wait_until(iter([None, 0, "found"]).__next__, "late", 10, 2) == "found"
    assert clock.now == 4


def test_condition_is_checked_even_with_a_timeout_of_zero() -> None:
    assert wait_until(lambda: True, "late", 0, 1)


def test_only_listed_exceptions_are_retried_and_become_the_cause(clock: SimpleNamespace) -> None:
    with pytest.raises(ZeroDivisionError):
        wait_until(lambda: 1 / 0, "late", 3, 1, retry_on=(KeyError,))
    with pytest.raises(TimeoutError, match="late at 3") as raised:
        wait_until(lambda: 1 / 0, lambda: f"late at {clock.now}", 3, 1, retry_on=(ZeroDivisionError,))
    assert isinstance(raised.value.__cause__, ZeroDivisionError)


@pytest.mark.parametrize(("final_check", "expected"), [(False, [0]), (True, [0, 6])])
def test_check_that_outlasts_the_deadline_is_repeated_only_with_final_check(
    clock: SimpleNamespace, final_check: bool, expected: list[int]
) -> None:
    starts = []

    def slow_check() -> None:
        starts.append(clock.now)
        clock.sleep(5)

    with pytest.raises(TimeoutError):
        wait_until(slow_check, "late", 3, 1, final_check=final_check)
    assert starts == expected
