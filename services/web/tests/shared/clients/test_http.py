"""Tests of the circuit breaker in web's HTTP client, which stops calling a service that does not answer.

The breaker opens after FAILURES_MAX failures, and then lets one request through every OPEN_SECONDS.
"""

from types import SimpleNamespace
from typing import Any

import pytest
import urllib3
from board_web.shared.clients import http
from servicekit.rest.problems import Unavailable
from servicekit.runtime import circuit_breaker

URL = "http://comment.example/v1/comments"


class Service:
    """A fake service that times out while `hangs` is true."""

    def __init__(self) -> None:
        self.hangs = True
        self.asked = 0

    def urlopen(self, *args: Any, **kwargs: Any) -> Any:
        self.asked += 1
        if self.hangs:
            raise urllib3.exceptions.ReadTimeoutError(None, URL, "too slow")  # type: ignore[arg-type]
        return SimpleNamespace(status=200, data=b"{}", headers={})


@pytest.fixture
def service(monkeypatch: pytest.MonkeyPatch) -> Service:
    service = Service()
    monkeypatch.setattr(http._neighbours, "_http", service)
    monkeypatch.setattr(http, "_breaker", circuit_breaker.CircuitBreaker(http.FAILURES_MAX, http.OPEN_SECONDS))
    return service


def failures_among(request_count: int, method: str = "GET") -> int:
    """Send this many requests, and return how many raised Unavailable, by a timeout or by the open breaker."""
    count = 0
    for _ in range(request_count):
        try:
            http.ask(method, URL)
        except Unavailable:
            count += 1
    return count


def test_open_breaker_lets_one_probe_through_per_interval_until_the_service_recovers(
    service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = SimpleNamespace(monotonic=lambda: now)
    monkeypatch.setattr(circuit_breaker, "time", clock)
    now = 100.0
    assert failures_among(20) == 20 and service.asked == http.FAILURES_MAX
    now += http.OPEN_SECONDS
    assert failures_among(20) == 20 and service.asked == http.FAILURES_MAX + 1
    service.hangs = False
    assert failures_among(1) == 1
    now += http.OPEN_SECONDS
    assert failures_among(20) == 0


def test_writes_are_sent_while_the_breaker_is_open_and_close_it(service: Service) -> None:
    failures_among(20)
    service.hangs = False
    assert failures_among(1) == 1 and failures_among(1, "POST") == 0 and failures_among(1) == 0


def test_single_failure_does_not_open_the_breaker(service: Service) -> None:
    failures_among(1)
    service.hangs = False
    assert failures_among(1) == 0
