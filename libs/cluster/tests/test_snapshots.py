"""Takes snapshots of real brokers, and checks consumer lag, the number of requests, and brokers that hang or are unreachable.

A snapshot (`Cluster`) has a Kafka cluster's brokers, partitions and groups at one moment, and a group's `positions` are its
offsets by partition.
"""

import asyncio
import gc
import random
import time
from collections.abc import Callable

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from tinykraft.testing import BrokerProcess
from tinykraft.testing import Cluster as Brokers
from tinykraft_cluster import queries
from tinykraft_cluster.changes import BrokerStarted, BrokerStopped, changes
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.conversation import Conversation
from tinykraft_cluster.record_times import PARTITION_BYTES
from tinykraft_cluster.snapshots import RESPONSE_TIMEOUT_SECONDS, NoResponse, Watch, address_of, take_snapshot
from tinykraft_cluster.values import Cluster
from tinykraft_wire.client.exchange import RequestUnsupported
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.messages.describe_cluster import DescribeClusterRequest
from waiting import TIMEOUT_SECONDS, wait_until

HOUR_MS = 3_600_000


def snapshot_of(bootstrap_servers: str, answer_seconds: float = TIMEOUT_SECONDS) -> Cluster:
    return asyncio.run(take_snapshot(bootstrap_servers, answer_seconds))


def produce(broker: BrokerProcess, topic: str, partition: int, *ages_ms: int, value: bytes = b"x") -> None:
    """Write one record for each age, each in a batch of its own."""
    producer = Producer({"bootstrap.servers": broker.bootstrap_servers, "linger.ms": 0})
    for age_ms in ages_ms:
        producer.produce(topic, value, partition=partition, timestamp=int(time.time() * 1000) - age_ms)
        assert producer.flush(TIMEOUT_SECONDS) == 0


@pytest.mark.ci
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_snapshot_shows_the_lag_of_a_group_in_records_and_seconds(
    kafka_broker: BrokerProcess, kafka_topic: Callable[..., str], protocol: str
) -> None:
    topic = kafka_topic(partitions=3)
    produce(kafka_broker, topic, 0, 3 * HOUR_MS, 2 * HOUR_MS, HOUR_MS)
    produce(kafka_broker, topic, 1, HOUR_MS)
    settings = {"bootstrap.servers": kafka_broker.bootstrap_servers, "group.id": f"{topic}-readers", "client.id": "reader"}
    consumer = Consumer({**settings, "enable.auto.commit": False, "group.protocol": protocol})
    consumer.subscribe([topic])
    wait_until(lambda: consumer.poll(0.1) is None and len(consumer.assignment()) == 3, "an assignment")
    consumer.commit(offsets=[TopicPartition(topic, 0, 1), TopicPartition(topic, 1, 1)], asynchronous=False)
    found = snapshot_of(kafka_broker.bootstrap_servers)
    group = found.groups[f"{topic}-readers"]
    (member,) = group.members
    assert (group.state, member.client_id, member.host, found.groups_complete) == ("Stable", "reader", "/127.0.0.1", True)
    assert (group.type, group.epoch is not None and group.epoch > 0) == (protocol, protocol == "consumer")
    assert member.assignment == tuple((topic, index) for index in range(3))
    assert [(position.partition, position.committed, position.log_end, position.lag) for position in group.positions] == [
        (0, 1, 3, 2),
        (1, 1, 1, 0),
        (2, None, 0, None),
    ]
    behind = [position.seconds_behind for position in group.positions]
    assert behind[0] == pytest.approx(2 * 3600, abs=TIMEOUT_SECONDS)
    assert behind[1:] == [0.0, None]
    assert {position.member for position in group.positions} == {member.member_id}
    consumer.close()


def test_lag_in_seconds_is_found_for_several_groups_and_large_batches(
    kafka_broker: BrokerProcess, kafka_topic: Callable[..., str]
) -> None:
    """The lag in seconds is the age of a group's next record, which has to be fetched.

    One Fetch response can hold neither two offsets of a partition nor several batches above the first size limit,
    PARTITION_BYTES[0].
    """
    topic = kafka_topic(partitions=2)
    for partition in range(2):
        produce(kafka_broker, topic, partition, 2 * HOUR_MS, HOUR_MS, value=random.randbytes(2 * PARTITION_BYTES[0]))
    for offset in range(2):
        consumer = Consumer({"bootstrap.servers": kafka_broker.bootstrap_servers, "group.id": f"{topic}-{offset}"})
        consumer.commit(offsets=[TopicPartition(topic, index, offset) for index in range(2)], asynchronous=False)
        consumer.close()
    groups = snapshot_of(kafka_broker.bootstrap_servers).groups
    behind = [position.seconds_behind for offset in range(2) for position in groups[f"{topic}-{offset}"].positions]
    assert behind == [pytest.approx(hours * 3600, abs=TIMEOUT_SECONDS) for hours in (2, 2, 1, 1)]


@pytest.mark.full
def test_number_of_requests_does_not_grow_with_partitions_and_groups(
    kafka_broker: BrokerProcess, kafka_topic: Callable[..., str], monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[str] = []
    ask = Connection.ask

    async def counted(
        self: Connection, request: Request, response: type[Response], *, version_max: int | None = None
    ) -> Response:
        asked.append(type(request).__name__)
        return await ask(self, request, response, version_max=version_max)

    monkeypatch.setattr(Connection, "ask", counted)
    topic = kafka_topic(partitions=100)
    for partition in range(100):
        produce(kafka_broker, topic, partition, 0)
    for number in range(20):
        consumer = Consumer({"bootstrap.servers": kafka_broker.bootstrap_servers, "group.id": f"{topic}-{number}"})
        consumer.commit(offsets=[TopicPartition(topic, index, 0) for index in range(100)], asynchronous=False)
        consumer.close()
    found = snapshot_of(kafka_broker.bootstrap_servers)
    positions = [position for group in found.groups.values() for position in group.positions if position.topic == topic]
    assert len(positions) == 2000
    assert all(position.lag == 1 and position.seconds_behind is not None for position in positions)
    # The first records are read in several requests when other tests have left large batches.
    assert sorted(name for name in asked if name not in ("FetchRequest", "ConsumerGroupDescribeRequest")) == [
        "DescribeClusterRequest",
        "DescribeGroupsRequest",
        "DescribeQuorumRequest",
        "DescribeTopicPartitionsRequest",
        "ListGroupsRequest",
        "ListOffsetsRequest",
        "ListOffsetsRequest",
        "OffsetFetchRequest",
    ]
    assert asked.count("FetchRequest") < 10
    # Another test may have left a group of that type.
    assert asked.count("ConsumerGroupDescribeRequest") <= 1


@pytest.mark.parametrize("leads", [False, True], ids=["follower", "controller"])
@pytest.mark.full
def test_other_brokers_are_shown_while_one_hangs(kafka_cluster: Brokers, leads: bool) -> None:
    """This also holds if the hanging broker is the controller, to which the others forward the quorum query."""
    before = snapshot_of(kafka_cluster.bootstrap_servers)
    assert before.alive == (1, 2, 3)
    assert before.quorum is not None
    assert before.controller == kafka_cluster.controller_id()
    assert [voter.node_id for voter in before.quorum.voters] == [1, 2, 3]
    hanging = next(node_id for node_id in kafka_cluster.ids if (node_id == before.controller) is leads)
    kafka_cluster.pause(hanging)
    others, taken = tuple(node_id for node_id in before.alive if node_id != hanging), [before]

    def shows_the_others() -> bool:
        # On a busy machine another one may be late as well.
        taken.append(snapshot_of(kafka_cluster.bootstrap_servers, RESPONSE_TIMEOUT_SECONDS))
        return taken[-1].alive == others

    wait_until(shows_the_others, "a snapshot in which only the other brokers are alive")
    hung = taken[-1]
    assert BrokerStopped(hanging) in changes(before, hung)
    kafka_cluster.resume(hanging)
    wait_until(lambda: snapshot_of(kafka_cluster.bootstrap_servers).alive == (1, 2, 3), "all brokers")
    assert BrokerStarted(hanging) in changes(hung, snapshot_of(kafka_cluster.bootstrap_servers))


@pytest.mark.ci
def test_snapshot_falls_back_to_metadata_if_describe_cluster_is_unsupported(
    kafka_cluster: Brokers, monkeypatch: pytest.MonkeyPatch
) -> None:
    whole, ask = snapshot_of(kafka_cluster.bootstrap_servers), Connection.ask

    async def refused(
        self: Connection, request: Request, response: type[Response], *, version_max: int | None = None
    ) -> Response:
        if isinstance(request, DescribeClusterRequest):
            raise RequestUnsupported("the broker does not support it")
        return await ask(self, request, response, version_max=version_max)

    monkeypatch.setattr(Connection, "ask", refused)
    found = snapshot_of(kafka_cluster.bootstrap_servers)
    assert (found.cluster_id, found.brokers, found.partitions) == (whole.cluster_id, whole.brokers, whole.partitions)


def test_unreachable_cluster_raises_no_response() -> None:
    with pytest.raises(NoResponse, match=r"127\.0\.0\.1:1 does not answer"):
        snapshot_of("127.0.0.1:1")


@pytest.mark.parametrize("text", ["localhost", ":9092", "localhost:port", "localhost:0"])
def test_malformed_address_is_rejected_and_ipv6_is_parsed(text: str) -> None:
    with pytest.raises(ValueError, match="is not of the form host:port"):
        address_of(text)
    assert address_of("[::1]:9092") == ("::1", 9092)


def test_failed_bootstrap_queries_leave_no_unretrieved_task_exceptions(monkeypatch: pytest.MonkeyPatch) -> None:
    complaints: list[object] = []

    async def ask(conversation: Conversation, query: object) -> None:
        if conversation.address[1] % 2:  # The brokers with odd ports fail.
            raise NoResponse("its name is not known")

    async def watch() -> None:
        asyncio.get_running_loop().set_exception_handler(lambda _loop, context: complaints.append(context))
        # Use many brokers, because their results are read in any order.
        async with Watch(",".join(f"broker:{port}" for port in range(1, 41))) as cluster_watch:
            await cluster_watch.overview()

    monkeypatch.setattr(Conversation, "ask", ask)
    asyncio.run(watch())
    gc.collect()
    assert complaints == []


@pytest.mark.parametrize(
    ("error", "reason"),
    [
        (RequestUnsupported("it lacks ListGroups"), "is too old or lacks a feature: it lacks ListGroups."),
        (KafkaError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS), "it responds with COORDINATOR_LOAD_IN_PROGRESS."),
    ],
)
def test_failed_query_is_named_with_its_broker_and_reason(
    kafka_broker: BrokerProcess, monkeypatch: pytest.MonkeyPatch, error: Exception, reason: str
) -> None:
    async def failing(*arguments: object) -> None:
        raise error

    assert snapshot_of(kafka_broker.bootstrap_servers).failures == ()
    monkeypatch.setattr(queries, "groups", failing)
    (failure,) = snapshot_of(kafka_broker.bootstrap_servers).failures
    assert "groups of broker 1 failed" in failure
    assert failure.endswith(reason)
