"""Tests the transport that carries tasks on a cluster without share groups, on a real broker."""

from contextlib import closing

import pytest
from confluent_kafka import Consumer, KafkaException, TopicPartition
from kombu import Connection
from servicekit.tasks.job_transport import Transport
from tinykraft.testing import BrokerProcess

pytestmark = pytest.mark.ci


def test_a_task_that_the_broker_refuses_is_not_reported_as_sent() -> None:
    with BrokerProcess() as broker:
        servers = {"bootstrap.servers": broker.bootstrap_servers}
        options = {"kafka_common_config": servers, "kafka_producer_config": {"enable.idempotence": True}}
        with Connection("cluster", port=9092, transport=Transport, transport_options=options) as connection:
            with broker.faults() as faults:
                faults.fail("Produce", "TOPIC_AUTHORIZATION_FAILED", topic="jobs")
                with pytest.raises(KafkaException, match="TOPIC_AUTHORIZATION_FAILED"):
                    connection.Producer().publish("refused", routing_key="jobs")
            connection.Producer().publish("stored", routing_key="jobs")
        with closing(Consumer(servers | {"group.id": "reader"})) as consumer:
            assert consumer.get_watermark_offsets(TopicPartition("jobs", 0), 60) == (0, 1)
