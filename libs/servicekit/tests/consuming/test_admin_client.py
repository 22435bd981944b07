"""Tests that `RenewedAdminClient` replaces its Kafka client after a timeout or on request, but not after other errors.

`use()` yields the current confluent_kafka AdminClient. The broker is a socket that accepts connections and never responds.
"""

import socket

import pytest
from confluent_kafka import KafkaError, KafkaException
from servicekit.consuming.admin_client import RenewedAdminClient


def test_the_client_is_replaced_when_a_broker_does_not_respond() -> None:
    with socket.create_server(("127.0.0.1", 0)) as hanging:
        holder = RenewedAdminClient({"bootstrap.servers": f"127.0.0.1:{hanging.getsockname()[1]}", "log_level": 0})
        with pytest.raises(KafkaException), holder.use() as first:
            raise KafkaException(KafkaError(KafkaError.TOPIC_AUTHORIZATION_FAILED))
        with pytest.raises(KafkaException, match="TIMED_OUT"), holder.use() as after_a_refusal:
            after_a_refusal.describe_cluster(request_timeout=0.05).result()
        with holder.use() as after_a_timeout:
            assert first is after_a_refusal
            assert after_a_timeout is not first


def test_the_client_is_replaced_on_request() -> None:
    with socket.create_server(("127.0.0.1", 0)) as hanging:
        holder = RenewedAdminClient({"bootstrap.servers": f"127.0.0.1:{hanging.getsockname()[1]}", "log_level": 0})
        with holder.use() as before:
            holder.renew()
        with holder.use() as after:
            assert after is not before
