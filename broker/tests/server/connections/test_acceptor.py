"""Tests the acceptor of a broker without sockets: binding listeners, and rate-limiting the log of closed connections.

The acceptor owns the listeners and connections. Its periodic check (a "sweep") logs how many closings it has left out.
"""

import logging

import pytest
from tinykraft.server.connections.acceptor import CLOSING_LINES_PER_SWEEP, SWEEP_MS

from ..wire import Client
from ..world import Node


def test_closings_beyond_the_log_limit_are_only_counted(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    with caplog.at_level(logging.WARNING, "tinykraft.connection"):
        for _ in range(CLOSING_LINES_PER_SWEEP + 7):
            Client(node).feed(b"\xff" * 8)  # an invalid frame length, so the broker closes the connection
        assert caplog.text.count("closing the connection") == CLOSING_LINES_PER_SWEEP
        node.pass_time(SWEEP_MS)
        assert "closed 7 more connections" in caplog.text
        Client(node).feed(b"\xff" * 8)
        assert caplog.text.count("closing the connection") == CLOSING_LINES_PER_SWEEP + 1


def test_listeners_are_bound_at_start_and_released_at_stop(node: Node) -> None:
    acceptor = node.broker.acceptor
    assert {name: listener.port for name, listener in acceptor.listeners.items()} == {"PLAINTEXT": 9092, "CONTROLLER": 9093}
    node.stop()
    assert (acceptor.listeners, acceptor.connections) == ({}, {})
