"""Tests that a consumer with `needs_all_topics=False` reads the topics that exist, and the others once they are created.

A consumer's `problem()` makes its health check fail and its `warning()` does not; each is None if there is nothing to report.
"""

import itertools
import threading
import uuid
from datetime import UTC, datetime
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError, KafkaException
from servicekit.consuming import missing_topics
from servicekit.consuming.runner import GroupConsumer
from servicekit.envelope import Envelope
from tinykraft.testing import BrokerThread
from waiting import wait_until

pytestmark = pytest.mark.ci
subjects = itertools.count(1)


@pytest.fixture(params=["classic", "consumer"])
def consumer_of(request, name, diary):
    """Return a function that makes a consumer, under each group protocol. `creates` lets it auto-create topics."""

    def make(kafka, *topics, creates=False):
        diary.types = {"noted"}
        overrides = {"group.protocol": request.param, "allow.auto.create.topics": str(creates).lower()}
        return GroupConsumer(kafka.bootstrap_servers, name, topics, diary, overrides, needs_all_topics=False)

    return make


def send(kafka, topic, diary):
    """Send an event, and wait until the projection has applied it."""
    event = Envelope(str(uuid.uuid4()), "shop", "noted", 1, datetime.now(UTC), str(next(subjects)), None, None, "a-test", {})
    kafka.send(topic, event)
    wait_until(lambda: diary.has_all([event]), f"the event on {topic}")


@pytest.mark.full
def test_missing_topic_does_not_block_others_and_is_read_once_it_exists(
    kafka, topic, diary, consumer_of, running, caplog, monkeypatch
):
    monkeypatch.setattr(missing_topics, "INTERVAL_SECONDS", 0.1)  # The consumer looks for the missing topic this often.
    late = f"{topic}-late"
    consumer = consumer_of(kafka, topic, late, creates=True)
    with running(consumer):
        send(kafka, topic, diary)
        assert f"the topic {late} does not exist: create it" in consumer.warning()
        assert consumer.warning() in caplog.text and "restarts" not in caplog.text
        wait_until(lambda: consumer.problem() is None, "readiness")
        kafka.create(late)
        send(kafka, late, diary)
        assert consumer.warning() is None
        send(kafka, topic, diary)


@pytest.mark.full
def test_topic_pattern_without_a_match_does_not_stop_the_consumer(kafka, topic, diary, consumer_of, running, caplog):
    with running(consumer_of(kafka, topic, "^nothing-.*")):
        send(kafka, topic, diary)
    assert "restarts" not in caplog.text


@pytest.mark.full
@pytest.mark.parametrize("creates", [True, False])
def test_missing_topic_is_auto_created_only_if_the_consumer_allows_it(creates, kafka_at, consumer_of, running):
    with BrokerThread({"auto.create.topics.enable": "true"}) as broker:
        kafka = kafka_at(broker.bootstrap_servers)
        consumer = consumer_of(kafka, "payments", creates=creates)
        with running(consumer):
            wait_until(lambda: consumer.problem() is None and (consumer.warning() is None) == creates, "readiness")
            assert ("payments" in kafka.admin.list_topics(timeout=30).topics) == creates


@pytest.mark.quick
def test_missing_topic_is_still_awaited_after_an_outage(monkeypatch):
    monkeypatch.setattr(missing_topics, "CREATE_SECONDS", 0)
    monkeypatch.setattr(missing_topics, "INTERVAL_SECONDS", 0)
    cluster = Mock(describe=Mock(return_value={}))
    topics = missing_topics.MissingTopics(cluster, ["orders"])
    topics.find(Mock(), threading.Event())
    cluster.describe.side_effect = [KafkaException(KafkaError(KafkaError._TRANSPORT)), {"orders": Mock()}]
    assert (topics.have_appeared(), topics.existing()) == (False, [])
    assert (topics.have_appeared(), topics.existing()) == (True, ["orders"])
