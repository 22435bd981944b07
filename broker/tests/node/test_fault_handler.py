"""Tests of `FaultHandler`, the event loop's exception handler: which uncaught exceptions stop the node."""

import errno

import pytest
from tinykraft.node.fault_handler import FaultHandler
from tinykraft.server.metrics_listener import MetricsConnection

FULL = OSError(errno.EMFILE, "Too many open files")


@pytest.mark.parametrize(
    ("context", "ends"),
    [
        ({"exception": FULL, "socket": object()}, False),
        ({"exception": FULL, "transport": object()}, False),
        ({"exception": ValueError("x"), "protocol": MetricsConnection.__new__(MetricsConnection)}, False),
        ({"exception": ValueError("x"), "transport": object()}, True),
        ({"exception": FULL, "handle": object()}, True),
        ({}, False),
    ],
    ids=[
        "no descriptor to accept with",
        "a socket fails",
        "a request for metrics fails",
        "a protocol fails",
        "a timer fails",
        "a remark",
    ],
)
def test_uncaught_exception_stops_the_node_unless_it_is_a_socket_or_metrics_error(
    context: dict[str, object], *, ends: bool
) -> None:
    reasons: list[str] = []
    handler = FaultHandler(reasons.append)
    for _ in range(2):
        handler(None, {"message": "said the loop", **context})
    assert len(reasons) == ends
