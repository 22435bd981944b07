"""Checks that a snapshot has the group of a real Kafka Streams application with `group.protocol=streams`, on Apache Kafka."""

import asyncio
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from peers.java import PROGRAM_FLAGS, compiled, java, streams_jars
from tinykraft_cluster.snapshots import take_snapshot
from tinykraft_cluster.values import STREAMS, Group
from waiting import TIMEOUT_SECONDS, wait_until

from .conftest import Target

SOURCE = Path(__file__).with_name("java") / "StreamsProtocol.java"


@pytest.mark.full
@pytest.mark.timeout(900)
def test_streams_group_has_its_members_and_offsets(apache_kafka: Target, tmp_path: Path) -> None:
    servers = apache_kafka.bootstrap_servers
    name, orders, returns = (apache_kafka.fresh(prefix) for prefix in ("counts", "orders", "returns"))
    admin, producer = AdminClient({"bootstrap.servers": servers}), Producer({"bootstrap.servers": servers})
    for created in admin.create_topics([NewTopic(orders, 2, 1), NewTopic(returns, 2, 1)]).values():
        created.result(TIMEOUT_SECONDS)
    for _ in range(5):
        producer.produce(returns, b"x", partition=1)
    assert producer.flush(TIMEOUT_SECONDS) == 0

    def group() -> Group:
        return asyncio.run(take_snapshot(servers, TIMEOUT_SECONDS)).groups.get(name) or Group(name, "", 0)

    def has_read_both_stages() -> bool:
        found = group()
        return found.state == "Stable" and [position.committed for position in found.positions].count(5) == 2

    classpath = [compiled(SOURCE, streams_jars()), *streams_jars()]
    command = java([*PROGRAM_FLAGS, "StreamsProtocol", servers, name, str(tmp_path), orders, returns], classpath=classpath)
    with subprocess.Popen(command) as process, ExitStack() as cleanup:
        cleanup.callback(process.kill)
        wait_until(has_read_both_stages, "the offsets of an input topic and of the repartition topic")
        counts = group()
    repartition = f"{name}-values-repartition"
    (member,) = counts.members
    assert (counts.type, counts.subscribed_topics) == (STREAMS, (repartition, orders, returns))
    partitions = [(repartition, 0), (repartition, 1), (orders, 0), (orders, 1), (returns, 0), (returns, 1)]
    assert [(position.topic, position.partition) for position in counts.positions] == partitions
    assert {position.member for position in counts.positions} == {member.member_id}
    assert counts.positions[-1].lag == 0
