"""Tests of flush.messages and flush.ms in a simulated cluster: which writes wait for an fsync, and survive a power cut."""

import pytest
from tinykraft.client import ClientConnection
from tinykraft.log.log_manager import RECOVERY_POINTS
from tinykraft.log.partition_log import PartitionLog
from tinykraft.metadata.image import BROKER_RESOURCE
from tinykraft.storage.port import Lane
from tinykraft_wire.client.exchange import Outcome
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from tinykraft_wire.record.builder import build_batch

from .machines import IDS, Machines

TOPIC, SET = 2, 0  # The protocol's codes for the resource type and the operation.
LEADER, FOLLOWER = 1, 2  # Node ids.
SLOW_MS = 300
NEVER = str(2**63 - 1)


def configure(machines: Machines, name: str, value: str, topic: str = "t") -> None:
    change = AlterableConfig(name=name, config_operation=SET, value=value)
    resource = AlterConfigsResource(resource_type=TOPIC, resource_name=topic, configs=[change])
    assert machines.ask(LEADER, IncrementalAlterConfigsRequest(resources=[resource])).responses[0].error_code == ErrorCode.NONE
    machines.run(1000)


def log_of(machines: Machines, node_id: int) -> PartitionLog:
    return machines[node_id].broker.services.replicas.find("t", 0).log


def unflushed(machines: Machines) -> list[int]:
    """Return how many records of `t` each node has not fsynced yet."""
    return [log_of(machines, node_id).log_end_offset - log_of(machines, node_id).persisted_end_offset for node_id in IDS]


def time_of_produce(machines: Machines, name: str = "t", acks: int = -1) -> int:
    began = machines.time.now_ms
    assert machines.produce(name, acks) is ErrorCode.NONE
    return machines.time.now_ms - began


def send(machines: Machines, answers: list[Outcome], acks: int) -> None:
    """Send one record over a new connection without waiting; the response is appended to `answers`."""
    data = PartitionProduceData(index=0, records=build_batch([(b"k", b"v")], 1_700_000_000_000))
    topic = TopicProduceData(topic_id=machines[LEADER].broker.metadata.image.topics["t"].topic_id, partition_data=[data])
    connection = ClientConnection(machines.client, machines.time, machines[LEADER].host, 9092, "client")
    connection.submit(ProduceRequest(acks=acks, timeout_ms=20_000, topic_data=[topic]), 30_000, answers.append)


def codes(answers: list[Outcome]) -> list[int]:
    return [outcome.responses[0].partition_responses[0].error_code for outcome in answers if isinstance(outcome, ProduceResponse)]


@pytest.mark.ci
@pytest.mark.parametrize(
    ("slow", "acks", "waits"), [(LEADER, -1, True), (LEADER, 1, True), (FOLLOWER, -1, True), (FOLLOWER, 1, False)]
)
def test_a_record_is_acknowledged_after_the_fsyncs(machines: Machines, slow: int, acks: int, *, waits: bool) -> None:
    machines[slow].storage.fsync_delay_ms = SLOW_MS
    took_ms = time_of_produce(machines, acks=acks)
    assert (took_ms >= SLOW_MS) == waits
    assert took_ms < SLOW_MS + 100, "nobody waits for a fetch to time out"


@pytest.mark.ci
def test_power_cut_of_all_brokers_loses_nothing() -> None:
    machines = Machines()
    machines.start()
    machines.create()
    for _ in range(20):
        assert machines.produce() is ErrorCode.NONE
        assert unflushed(machines) == [0, 0, 0]
    for node_id in IDS:
        machines[node_id].kill("torn")
    machines.start()
    machines.until(lambda: machines.partition().leader >= 0)
    machines.wait_until_in_sync()
    assert [log_of(machines, node_id).log_end_offset for node_id in IDS] == [20, 20, 20]


@pytest.mark.ci
@pytest.mark.parametrize("acks", [-1, 1])
def test_one_fsync_serves_many_requests(machines: Machines, acks: int) -> None:
    machines[LEADER].storage.fsync_delay_ms = SLOW_MS
    before = machines[LEADER].storage.fsyncs(Lane.PARTITIONS)
    responses: list[Outcome] = []
    for _ in range(40):
        send(machines, responses, acks)
    machines.until(lambda: len(responses) == 40)
    assert codes(responses) == [ErrorCode.NONE] * 40
    assert machines[LEADER].storage.fsyncs(Lane.PARTITIONS)[1] - before[1] <= 2, (
        "40 requests may cost two fsyncs, none of a directory"
    )


def test_fewer_records_than_flush_messages_wait_for_nothing(machines: Machines) -> None:
    machines[LEADER].broker.logs.flush_soon()
    configure(machines, "flush.messages", "3")
    machines[LEADER].storage.fsync_delay_ms = SLOW_MS
    assert [time_of_produce(machines, acks=1) >= SLOW_MS for _ in range(6)] == [False, False, True] * 2


def test_a_topic_without_fsync_does_not_wait_for_one_with_it(machines: Machines) -> None:
    machines.create("u")
    machines.wait_until_in_sync("u")
    configure(machines, "flush.messages", NEVER, "u")
    assert machines.produce("u") is ErrorCode.NONE
    machines[FOLLOWER].storage.fsync_delay_ms = 2000
    responses: list[Outcome] = []
    send(machines, responses, -1)
    assert max(time_of_produce(machines, "u") for _ in range(10)) < 50
    assert responses == []


def test_waiting_producers_are_released_when_fsync_is_turned_off(machines: Machines) -> None:
    for node_id in IDS:
        machines[node_id].storage.delay_fsyncs(8000)
    responses: list[Outcome] = []
    send(machines, responses, -1)
    send(machines, responses, 1)
    machines.run(500)
    assert responses == []
    configure(machines, "flush.messages", NEVER)
    assert codes(responses) == [ErrorCode.NONE] * 2


def test_flush_ms_limits_the_age_of_unsynced_records_without_delaying_producers(machines: Machines) -> None:
    configure(machines, "flush.messages", NEVER)
    assert machines.produce() is ErrorCode.NONE
    assert unflushed(machines) == [1, 1, 1]
    configure(machines, "flush.ms", "400")
    assert unflushed(machines) == [0, 0, 0]
    assert time_of_produce(machines) < 50
    machines.run(300)
    assert time_of_produce(machines) < 50
    assert unflushed(machines) == [2, 2, 2]
    machines.run(150)
    assert unflushed(machines) == [0, 0, 0]


def test_dynamic_broker_setting_turns_fsync_off_for_existing_topics(machines: Machines) -> None:
    change = AlterableConfig(name="log.flush.interval.messages", config_operation=SET, value=NEVER)
    resource = AlterConfigsResource(resource_type=BROKER_RESOURCE, resource_name="", configs=[change])
    machines.ask(LEADER, IncrementalAlterConfigsRequest(resources=[resource]))
    machines.run(1000)
    assert machines.produce() is ErrorCode.NONE
    assert unflushed(machines) == [1, 1, 1]


@pytest.mark.full
def test_recovery_point_is_checkpointed_although_no_log_waits_for_the_periodic_flush(machines: Machines) -> None:
    """Otherwise a start after a crash would check every log from its beginning."""
    machines.run(70_000)  # More than log.flush.offset.checkpoint.interval.ms.
    assert b"\nt 0 1\n" in machines[LEADER].storage.read(f"/data/{RECOVERY_POINTS}")
