"""Tests fault injection (`broker.faults()`) with real brokers and real Kafka clients.

`fail(api, error, times)` answers the next matching requests with an error, `delay(api, seconds, times)` holds responses back, and
`disconnect(api, when)` drops the connection. `times` is 1 by default, and None means until the `with` block ends. Each returns a
fault whose `hits` counts the affected requests. `faults.requests()` lists the clients' requests.
"""

import asyncio
import secrets
from contextlib import closing

import aiokafka
import kafka
import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.cli.client.groups import list_groups
from tinykraft.cli.client.wire import Connection
from tinykraft.testing import BrokerThread, Cluster
from tinykraft.testing.topics import create_topic
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import Record
from waiting import wait_until

TIMEOUT_S = 60


@pytest.fixture(scope="module")
def broker():
    with BrokerThread({"offsets.topic.num.partitions": "1", "group.consumer.heartbeat.interval.ms": "50"}) as made:
        yield made


@pytest.fixture
def faults(broker):
    with broker.faults() as made:
        yield made


@pytest.fixture
def topic(broker) -> str:
    return create_topic(broker.bootstrap_servers, "t", 1, {})


@pytest.fixture
def connection(broker):
    """A raw connection, for requests that are built by hand."""
    host, _, port = broker.bootstrap_servers.rpartition(":")
    with closing(Connection(host, int(port), "by-hand", TIMEOUT_S)) as made:
        yield made


def producer_of(brokers, **settings) -> Producer:
    named = {name.replace("_", "."): value for name, value in settings.items()}
    return Producer({"bootstrap.servers": brokers.bootstrap_servers, "retry.backoff.ms": 10, **named})


def send(producer: Producer, topic: str) -> int | None:
    """Produce a record, and return its offset or the name of its error."""
    outcomes = []
    producer.produce(topic, b"x", on_delivery=lambda error, message: outcomes.append(error.name() if error else message.offset()))
    assert producer.flush(TIMEOUT_S) == 0
    return outcomes[0]


def test_the_next_requests_fail_and_have_no_effect(broker, faults, topic) -> None:
    fault = faults.fail("produce", "not_enough_replicas", times=2)
    assert send(producer_of(broker), topic) == 0
    assert fault.hits == 2
    assert [request.fault for request in faults.requests("Produce", topic=topic)] == ["fail", "fail", None]


def test_fault_can_be_limited_to_one_client(broker, faults, topic) -> None:
    faults.fail("Produce", KafkaError.TOPIC_AUTHORIZATION_FAILED, None, client_id="unlucky")
    assert send(producer_of(broker, client_id="lucky"), topic) == 0
    assert send(producer_of(broker, client_id="unlucky"), topic) == "TOPIC_AUTHORIZATION_FAILED"
    seen = faults.requests("Produce", client_id="unlucky")[0]
    assert (seen.topics, seen.principal, seen.node_id) == ([topic], "User:ANONYMOUS", 1)


@pytest.mark.parametrize(
    ("client_id", "is_affected"),
    [
        ("broker-4-watch", False),
        ("broker-4-fetcher", False),
        ("broker-12-txn-markers", False),
        ("broker-4", True),
        ("broker-4-watchlist", True),
    ],
)
def test_a_broker_that_is_not_in_the_metadata_is_not_taken_for_a_client(broker, faults, topic, client_id, is_affected) -> None:
    faults.fail("Produce", "TOPIC_AUTHORIZATION_FAILED", None, topic=topic)
    assert send(producer_of(broker, client_id=client_id), topic) == ("TOPIC_AUTHORIZATION_FAILED" if is_affected else 0)
    assert bool(faults.requests(client_id=client_id)) == is_affected


def test_the_other_topics_of_a_request_are_served(broker, faults, topic, connection) -> None:
    other = create_topic(broker.bootstrap_servers, "other", 1, {})
    faults.fail("Produce", "KAFKA_STORAGE_ERROR", topic=topic)
    faults.fail("Metadata", "LEADER_NOT_AVAILABLE", topic=topic, client_id="by-hand")
    data = [PartitionProduceData(index=0, records=build_batch([Record(0, 1, None, b"x")]))]
    request = ProduceRequest(
        acks=-1, timeout_ms=1000, topic_data=[TopicProduceData(name=name, partition_data=data) for name in (topic, other)]
    )
    responses = connection.ask(request, ProduceResponse, version_max=12).responses
    assert {result.name: result.partition_responses[0].error_code for result in responses} == {
        topic: ErrorCode.KAFKA_STORAGE_ERROR,
        other: 0,
    }
    metadata = connection.ask(MetadataRequest(topics=[MetadataRequestTopic(name=topic)]), MetadataResponse)
    assert (len(metadata.brokers), [result.error_code for result in metadata.topics]) == (1, [ErrorCode.LEADER_NOT_AVAILABLE])


@pytest.mark.parametrize(("when", "offset"), [("before", 0), ("after", 1)])
def test_disconnect_drops_the_connection_before_or_after_the_write(broker, faults, topic, when, offset) -> None:
    """After the write, the producer's retry stores a duplicate, whose offset is 1."""
    faults.disconnect("Produce", when, topic=topic)
    assert send(producer_of(broker), topic) == offset


def test_a_delayed_response_comes_when_the_faults_end(broker, topic) -> None:
    producer = producer_of(broker)
    with broker.faults() as faults:
        fault = faults.delay("Produce", 3600, None, topic=topic)
        producer.produce(topic, b"x")
        producer.poll(0)
        fault.wait()
        assert producer.flush(0.2) == 1  # The record is still unacknowledged.
    assert producer.flush(TIMEOUT_S) == 0
    assert send(producer, topic) == 1


def test_delayed_response_arrives_after_its_delay(broker, faults, topic) -> None:
    fault = faults.delay("Produce", 0.12)
    assert (send(producer_of(broker), topic), fault.hits) == (0, 1)


def test_fetch_fault_forces_an_incremental_fetch_to_become_a_full_one(faults, topic, connection) -> None:
    whole = FetchRequest(session_epoch=0, topics=[FetchTopic(topic=topic, partitions=[FetchPartition(partition=0)])])
    session_id = connection.ask(whole, FetchResponse, version_max=12).session_id
    faults.fail("Fetch", "OFFSET_OUT_OF_RANGE", topic=topic)
    incremental = connection.ask(FetchRequest(session_id=session_id, session_epoch=1), FetchResponse, version_max=12)
    assert incremental.error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND
    [response] = connection.ask(whole, FetchResponse, version_max=12).responses
    assert response.partitions[0].error_code == ErrorCode.OFFSET_OUT_OF_RANGE


@pytest.mark.parametrize("protocol", [{"heartbeat.interval.ms": 50}, {"group.protocol": "consumer"}])
@pytest.mark.ci
def test_rebalance_fault_revokes_and_reassigns_partitions(broker, faults, topic, protocol) -> None:
    group, events = secrets.token_hex(4), []
    settings = {"bootstrap.servers": broker.bootstrap_servers, "group.id": group, **protocol}
    with closing(Consumer(settings)) as consumer:
        # Under the consumer protocol a revocation is followed by an assignment of nothing.
        consumer.subscribe(
            [topic],
            on_assign=lambda _, partitions: events.extend(["assign"] * len(partitions)),
            on_revoke=lambda *_: events.append("revoke"),
        )
        wait_until(lambda: consumer.poll(0.05) or events, "the first assignment")
        faults.rebalance(group)
        wait_until(lambda: consumer.poll(0.05) or len(events) == 3, "the second assignment")
        assert events == ["assign", "revoke", "assign"]
        assert consumer.assignment() == [TopicPartition(topic, 0)]


@pytest.mark.full
def test_a_classic_member_of_a_consumer_group_rebalances(broker, faults, topic) -> None:
    """The group uses the KIP-848 protocol, because `other` created it, and the second member uses the classic protocol."""
    group, assignments = secrets.token_hex(4), []
    settings = {"bootstrap.servers": broker.bootstrap_servers, "group.id": group}
    with closing(Consumer(settings | {"group.protocol": "consumer"})) as other:
        other.subscribe([f"{topic}-absent"])
        with Connections(broker.bootstrap_servers, "test") as cluster:
            wait_until(lambda: group in [listed.group_id for listed in list_groups(cluster)], "the group to be made")
        with closing(Consumer(settings | {"heartbeat.interval.ms": 50})) as classic:
            classic.subscribe([topic], on_assign=lambda _, partitions: assignments.extend(partitions))
            wait_until(lambda: classic.poll(0.05) or assignments, "the first assignment")
            faults.rebalance(group)
            wait_until(lambda: classic.poll(0.05) or len(assignments) == 2, "the second assignment")
    assert assignments == [TopicPartition(topic, 0)] * 2


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda faults: faults.fail("Prodce", 7), "did you mean Produce"),
        (lambda faults: faults.fail("Produce", "NOT_ENOUGH_REPLICA"), "did you mean NOT_ENOUGH_REPLICAS"),
        (lambda faults: faults.fail("Produce", KafkaError._MSG_TIMED_OUT), "no error that a broker sends"),
        (lambda faults: faults.fail("Produce", 7, times=0), "times is a number from 1 on"),
        (lambda faults: faults.fail("Produce", 7, topic=["a", "b"]), "topic is one name"),
        (lambda faults: faults.fail("Produce", 7, group="g"), "names no group"),
        (lambda faults: faults.fail("Heartbeat", 27, topic="t"), "names no topic"),
        (lambda faults: faults.delay("Fetch", -1), "0 to 3600 seconds"),
        (lambda faults: faults.disconnect("Fetch", "during"), "'before' or 'after'"),
        (lambda faults: faults.fail("Produce", 7, topic="never").wait(0), "0 of 1 Produce requests"),
    ],
)
def test_invalid_faults_are_rejected_with_the_reason(faults, call, message) -> None:
    with pytest.raises((ValueError, TypeError, TimeoutError), match=message):
        call(faults)


def test_hits_and_requests_stay_readable_after_the_broker_stops() -> None:
    with BrokerThread() as broker:
        with broker.faults() as first:
            fault = first.fail("Produce", "INVALID_RECORD")
            assert send(producer_of(broker), "t") == "INVALID_RECORD"
        with broker.faults():
            assert send(producer_of(broker), "t") == 0
    assert (fault.hits, [request.fault for request in first.requests("Produce")]) == (1, ["fail"])


def through_kafka_python(broker, topic: str) -> list[int]:
    """Produce, consume and commit a record, and return the offset seen at each step."""
    settings = broker.client().kafka_python | {"retry_backoff_ms": 10}
    with closing(kafka.KafkaProducer(**settings)) as producer:
        written = producer.send(topic, b"x").get(TIMEOUT_S)
    with closing(kafka.KafkaConsumer(topic, **settings, **group_of(topic))) as consumer:
        read = next(consumer)
        consumer.commit()
        return [written.offset, read.offset, consumer.committed(kafka.TopicPartition(topic, 0))]


def through_aiokafka(broker, topic: str) -> list[int]:
    async def run() -> list[int]:
        settings = broker.client().aiokafka | {"retry_backoff_ms": 10}
        async with aiokafka.AIOKafkaProducer(**settings, enable_idempotence=True) as producer:
            written = await producer.send_and_wait(topic, b"x")
        async with aiokafka.AIOKafkaConsumer(topic, **settings, **group_of(topic)) as consumer:
            read = await consumer.getone()
            await consumer.commit()
            return [written.offset, read.offset, await consumer.committed(aiokafka.TopicPartition(topic, 0))]

    return asyncio.run(run())


def group_of(topic: str) -> dict[str, object]:
    return {"group_id": topic, "auto_offset_reset": "earliest", "enable_auto_commit": False, "fetch_max_wait_ms": 50}


@pytest.mark.ci
@pytest.mark.parametrize("through", [through_kafka_python, through_aiokafka])
def test_other_client_libraries_recover_from_a_fault_at_every_step(broker, faults, topic, through) -> None:
    asked = [
        faults.fail("Produce", "NOT_ENOUGH_REPLICAS", topic=topic),
        faults.disconnect("Produce", "after", topic=topic),
        faults.fail("FindCoordinator", "COORDINATOR_NOT_AVAILABLE", group=topic),
        faults.fail("JoinGroup", "COORDINATOR_LOAD_IN_PROGRESS", group=topic),
        faults.fail("OffsetFetch", "COORDINATOR_LOAD_IN_PROGRESS", group=topic),
        faults.fail("ListOffsets", "NOT_LEADER_OR_FOLLOWER", topic=topic),
        faults.fail("Fetch", "NOT_LEADER_OR_FOLLOWER", topic=topic),
        faults.delay("OffsetCommit", 0.01, group=topic),
    ]
    assert through(broker, topic) == [0, 0, 1]
    assert [fault.hits for fault in asked] == [1] * len(asked)


def test_faults_require_exactly_one_open_with_block(broker, faults) -> None:
    with pytest.raises(RuntimeError, match="last for a block"):
        broker.faults().fail("Produce", 7)
    with pytest.raises(RuntimeError, match="in use"), broker.faults():
        pass


@pytest.mark.full
def test_cluster_counts_hits_across_brokers_and_ignores_inter_broker_requests() -> None:
    with Cluster(3) as cluster, cluster.faults() as faults:
        topic = create_topic(cluster.bootstrap_servers, "t", 1, {})
        faults.fail("Fetch", "KAFKA_STORAGE_ERROR", None)
        fault = faults.fail("Produce", "NOT_ENOUGH_REPLICAS")
        producer = producer_of(cluster, enable_idempotence=True, client_id="app")
        assert send(producer, topic) == 0
        cluster.kill(cluster.leader_of(topic, 0))
        assert send(producer, topic) == 1
        assert fault.hits == 1
        assert {request.client_id for request in faults.requests()} == {"app"}
        assert len({request.node_id for request in faults.requests("Produce")}) >= 2
