"""What all connections share: their listeners, and a log that hostile clients cannot fill."""

import logging

import pytest
from tinykraft.server.connections.acceptor import CLOSING_LINES_PER_SWEEP, SWEEP_MS

from ..wire import Client
from ..world import Node


def test_the_log_says_so_many_reasons_and_then_a_number(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    with caplog.at_level(logging.WARNING, "tinykraft.connection"):
        for _ in range(CLOSING_LINES_PER_SWEEP + 7):
            Client(node).feed(b"\xff" * 8)
        assert caplog.text.count("closing the connection") == CLOSING_LINES_PER_SWEEP
        node.pass_time(SWEEP_MS)
        assert "closed 7 more connections" in caplog.text
        Client(node).feed(b"\xff" * 8)
        assert caplog.text.count("closing the connection") == CLOSING_LINES_PER_SWEEP + 1


def test_both_listeners_are_bound_and_let_go(node: Node) -> None:
    acceptor = node.broker.acceptor
    assert {name: listener.port for name, listener in acceptor.listeners.items()} == {"PLAINTEXT": 9092, "CONTROLLER": 9093}
    node.stop()
    assert (acceptor.listeners, acceptor.connections) == ({}, {})
