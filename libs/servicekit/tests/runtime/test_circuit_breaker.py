"""Tests when the circuit breaker opens, lets calls through again and closes, on a fake clock.

The arguments of `CircuitBreaker` are the number of consecutive failures that open it, and the seconds for which it stays open.
While it is open, callers skip their calls. In the half-open state, `is_open()` itself grants the one trial call.
"""

from types import SimpleNamespace

import pytest
from servicekit.runtime import circuit_breaker
from servicekit.runtime.circuit_breaker import CircuitBreaker


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    clock = SimpleNamespace(now=100.0, monotonic=lambda: clock.now)
    monkeypatch.setattr(circuit_breaker, "time", clock)
    return clock


def test_breaker_opens_when_failures_reach_the_threshold() -> None:
    breaker = CircuitBreaker(3, 5.0)
    for _ in range(3):
        assert not breaker.is_open()
        breaker.record_failure()
    assert breaker.is_open()


def test_success_resets_the_failure_count() -> None:
    breaker = CircuitBreaker(2, 5.0)
    breaker.record_failure()
    breaker.record_success()
    breaker.record_failure()
    assert not breaker.is_open()


def test_half_open_breaker_allows_one_trial_per_period_until_a_success(clock: SimpleNamespace) -> None:
    breaker = CircuitBreaker(1, 5.0)
    breaker.record_failure()
    clock.now = 104.9
    assert breaker.is_open()
    for clock.now in (105.0, 110.0):
        assert [breaker.is_open(), breaker.is_open()] == [False, True]
    breaker.record_success()
    assert [breaker.is_open(), breaker.is_open()] == [False, False]


def test_breaker_without_half_open_state_allows_all_calls_until_the_next_failure(clock: SimpleNamespace) -> None:
    breaker = CircuitBreaker(1, 5.0, half_open=False)
    breaker.record_failure()
    assert breaker.is_open()
    clock.now = 105.0
    assert [breaker.is_open(), breaker.is_open()] == [False, False]
    breaker.record_failure()
    assert breaker.is_open()


def test_each_service_has_its_own_circuit() -> None:
    breaker = CircuitBreaker(1, 5.0)
    breaker.record_failure("article")
    breaker.record_success("comment")
    assert (breaker.is_open("article"), breaker.is_open("comment")) == (True, False)
