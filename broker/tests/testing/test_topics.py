"""Tests that the topic helpers wait for a broker whose metadata lags behind the controller's."""

import pytest
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.testing import BrokerThread, topics


@pytest.fixture(scope="module")
def broker():
    with BrokerThread() as made:
        yield made


@pytest.fixture
def connections(broker):
    with Connections(broker.bootstrap_servers, "app") as made:
        yield made


def test_creation_waits_until_the_broker_knows_the_topic(broker, connections):
    with broker.faults() as faults:
        faults.fail("Metadata", "UNKNOWN_TOPIC_OR_PARTITION", topic="late", times=3)
        topics.create_named(connections, "late", 2, {})
        assert len(faults.requests("Metadata", topic="late")) == 4
        assert len(connections.topic("late").partitions) == 2


def test_creation_does_not_wait_without_the_right_to_describe_the_topic(broker, connections):
    with broker.faults() as faults:
        refusal = faults.fail("Metadata", "TOPIC_AUTHORIZATION_FAILED", topic="secret", times=None)
        topics.create_named(connections, "secret", 1, {})
        assert refusal.hits == 1


def test_replacement_waits_until_the_broker_has_forgotten_the_old_topic(connections, monkeypatch):
    topics.create_named(connections, "replaced", 1, {})
    metadata = connections.metadata
    stale = [metadata(["replaced"])] * 3
    monkeypatch.setattr(connections, "metadata", lambda names, **options: stale.pop() if stale else metadata(names, **options))
    topics.create_named(connections, "replaced", 2, {}, replace=True)
    assert len(connections.topic("replaced").partitions) == 2


def test_creation_succeeds_although_the_broker_never_learns_of_the_topic(broker, connections, monkeypatch):
    monkeypatch.setattr(topics, "METADATA_WAIT_S", 0.05)
    with broker.faults() as faults:
        faults.fail("Metadata", "UNKNOWN_TOPIC_OR_PARTITION", topic="hidden", times=None)
        topics.create_named(connections, "hidden", 2, {})
    assert len(connections.topic("hidden").partitions) == 2
