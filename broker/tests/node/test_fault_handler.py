"""Tests of `FaultHandler`, the event loop's exception handler: which uncaught exceptions stop the node.

`context` is the dict that asyncio passes to an exception handler; its keys tell where the exception arose, and "handle" means a
timer or callback. The handler stops the node by calling the function it was given with a reason.
"""

import errno

import pytest
from tinykraft.node.fault_handler import FaultHandler
from tinykraft.server.metrics_listener import MetricsConnection

NO_DESCRIPTORS = OSError(errno.EMFILE, "Too many open files")


@pytest.mark.parametrize(
    ("context", "ends"),
    [
        ({"exception": NO_DESCRIPTORS, "socket": object()}, False),
        ({"exception": NO_DESCRIPTORS, "transport": object()}, False),
        ({"exception": ValueError("x"), "protocol": MetricsConnection.__new__(MetricsConnection)}, False),
        ({"exception": ValueError("x"), "transport": object()}, True),
        ({"exception": NO_DESCRIPTORS, "handle": object()}, True),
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
    assert len(reasons) == ends  # The node is stopped once or not at all, although the handler ran twice.
