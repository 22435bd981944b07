"""Failover test of our Kafka transport for Celery: delayed tasks and broadcasts must arrive although their broker hangs.

The transport reads these two kinds of message from topics of their own, with its own fetches instead of a share consumer, so they
need their own test. `ClusterOnHosts` runs three brokers on the hosts of `network`. `PROMISED_SECONDS` is the limit of 20 s.
"""

import time
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Any

from hosts.cluster import ClusterOnHosts
from hosts.ledger import OVERRIDES, PROMISED_SECONDS
from hosts.network import Network
from kombu import Connection, Exchange, Queue
from tinykraft_celery.options import Options
from tinykraft_celery.topics import QueueTopics, exchange_topic
from waiting import wait_until

NAMESPACE = "hosts"
NEWS = Exchange("news", "fanout")
QUEUES = [Queue("work"), Queue("listener", NEWS, auto_delete=True, exclusive=True)]


def test_delayed_tasks_and_broadcasts_arrive_within_20_seconds_when_their_leader_hangs(network: Network) -> None:
    overrides = OVERRIDES | {"share.coordinator.state.topic.num.partitions": "1"}
    with (
        ClusterOnHosts(network, overrides) as cluster,
        network.host("worker").entered(),
        Connection(f"tinykraft://{cluster.bootstrap_servers}/{NAMESPACE}", transport_options={"send_timeout": 60}) as connection,
    ):
        received: list[str] = []

        def take(body: str, message: Any) -> None:
            received.append(body)
            message.ack()

        def has_received(body: str) -> bool:
            with suppress(TimeoutError):
                connection.drain_events(timeout=0.2)
            return body in received

        def send_delayed(body: str) -> None:
            eta = datetime.now(UTC) + timedelta(seconds=2)
            connection.Producer().publish(body, routing_key="work", headers={"eta": eta.isoformat()})

        def broadcast(body: str) -> None:
            connection.Producer().publish(body, exchange=NEWS)

        options = Options((), NAMESPACE)
        # Each Kafka topic, and the function that sends a message through it.
        senders = {QueueTopics.of(options, "work").delayed.name: send_delayed, exchange_topic(options, "news").name: broadcast}
        with connection.Consumer(QUEUES, callbacks=[take]):
            for topic, send in senders.items():
                # This message makes the reader start a new fetch, so the fault meets the worst case: a whole timeout to wait.
                send(f"{topic} before")
                wait_until(lambda topic=topic: has_received(f"{topic} before"), "a message before the fault")
                leader, began = cluster.leader_of(topic, 0), time.monotonic()
                cluster.pause(leader)
                send(topic)
                wait_until(lambda topic=topic: has_received(topic), "a message during the fault")
                seconds = time.monotonic() - began
                print(f"{topic}: {seconds:.1f} s")
                assert seconds <= PROMISED_SECONDS
                cluster.resume(leader)
                cluster.wait_until_in_sync()
