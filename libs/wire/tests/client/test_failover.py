"""Tests the timeouts that `with_failover` adds to librdkafka's settings. tests/hosts checks their effect on a hanging broker.

`with_failover` shortens the timeouts, so that a client soon leaves a broker that hangs. The socket timeout is 5 s more than the
time for which a fetch may wait, and at most librdkafka's limit of 300 s.
"""

import pytest
from tinykraft_wire.client.failover import with_failover


@pytest.mark.parametrize(
    ("given", "timeout_ms"),
    [
        ({}, 5000),
        ({"fetch.wait.max.ms": 4000}, 9000),
        ({"fetch.wait.max.ms": "20000"}, 25_000),
        ({"fetch.wait.max.ms": 300_000}, 300_000),
        ({"fetch.wait.max.ms": "soon"}, 5000),
    ],
)
def test_socket_timeout_includes_the_fetch_wait(given: dict[str, str | int], timeout_ms: int) -> None:
    assert with_failover(given)["socket.timeout.ms"] == timeout_ms


def test_given_settings_are_kept() -> None:
    given = {"socket.timeout.ms": "60000", "topic.metadata.refresh.interval.ms": -1, "acks": "all"}
    assert with_failover(given).items() >= given.items()
