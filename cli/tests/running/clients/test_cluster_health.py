"""Tests of what `board status` says about brokers and controllers that do not respond."""

import pytest
from board_cli.running.clients import cluster_health
from tinykraft_cluster.values import Broker, Cluster, Quorum

UNKNOWN = "replicas: not known whether they are in sync, because no controller answers"


@pytest.mark.parametrize(
    ("answering", "quorum", "needs_quorum", "expected"),
    [
        ((1, 2), Quorum(1, 1, ()), True, []),
        ((1,), Quorum(1, 1, ()), False, [("broker 2 does not answer", True)]),
        ((1,), None, True, [("broker 2 does not answer", True), (UNKNOWN, True)]),
        ((1, 2), None, False, [(UNKNOWN, False)]),
    ],
)
def test_silent_nodes_are_reported(
    monkeypatch: pytest.MonkeyPatch,
    answering: tuple[int, ...],
    quorum: Quorum | None,
    needs_quorum: bool,
    expected: list[tuple[str, bool]],
) -> None:
    """Broker 3 is fenced, so the metadata does not count on it."""
    brokers = {node: Broker(node, "host", 1, fenced=node == 3, answers=node in answering) for node in (1, 2, 3)}
    monkeypatch.setattr(cluster_health, "TIMEOUT_SECONDS", 0.0)
    monkeypatch.setattr(cluster_health, "cluster_snapshot", lambda servers: Cluster("id", brokers, quorum))
    assert cluster_health.silent_nodes("host:1", needs_quorum=needs_quorum) == expected
