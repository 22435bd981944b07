"""Tests that a consumer group's records are compatible with Apache Kafka's.

`RECORDS` are the bytes that Kafka 4.3.1 wrote when member "a" joined the new group "cg205b", which subscribes to a topic of the
same name with two partitions.

`topic(name, id, partitions)` creates a topic, `log.add` appends a batch, `load()` reloads the coordinator from the log, and
`written(n)` describes the batches after the first n.
"""

from typing import Any
from uuid import UUID

from tinykraft.group.membership import Client
from tinykraft.group.records import record_type
from tinykraft_wire.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest

from .scene import Scene, partitions

NAME, TOPIC_ID = "cg205b", UUID("82563611-49df-4fd5-90c1-a7d87fbb460a")
# The type of the record with the target assignment's epoch. Its value ends with a timestamp, which differs between runs.
TARGET_EPOCH = 6
# Keys and values. A key begins with its type: 5 member, 3 group epoch, 7 target assignment, 6 its epoch, 8 current assignment.
IN_HEX = {
    "00050006636732303562000161": "00000000047261770b2f3132372e302e302e31020763673230356201000027100001000100",
    "00030006636732303562": "0000000000020100087d867200f6c939e3",
    "00070006636732303562000161": "0000028256361149df4fd590c1a7d87fbb460a0300000000000000010000",
    "00060006636732303562": "000000000002010008000001a2b2c590d3",
    "00080006636732303562000161": (
        "0000000000020000000000028256361149df4fd590c1a7d87fbb460a0300000000000000010100090300000002000000020100"
    ),
}
RECORDS = {bytes.fromhex(key): bytes.fromhex(value) for key, value in IN_HEX.items()}


def join(scene: Scene) -> Any:
    request = ConsumerGroupHeartbeatRequest(
        group_id=NAME, member_id="a", rebalance_timeout_ms=10_000, subscribed_topic_names=[NAME], topic_partitions=[]
    )
    responses: list[Any] = []
    scene.coordinator.heartbeats.handle(request, Client("raw", "/127.0.0.1"), responses.append)
    return responses[0]


def test_group_written_by_kafka_is_loaded_and_continues_unchanged() -> None:
    scene = Scene()
    scene.topic(NAME, TOPIC_ID, 2)
    scene.log.add(list(RECORDS.items()))
    scene.load()
    response = join(scene)
    assert (response.member_epoch, partitions(response, TOPIC_ID), scene.written(1)) == (2, {0, 1}, [])


def test_same_join_writes_the_same_records_as_kafka() -> None:
    scene = Scene()
    scene.topic(NAME, TOPIC_ID, 2)
    join(scene)
    ours = {key: value for batch in scene.log.batches for key, value in batch}
    assert ours.keys() == RECORDS.keys()
    for key, value in RECORDS.items():
        timestamp_bytes = 8 if record_type(key) == TARGET_EPOCH else 0
        assert (len(ours[key]), ours[key][: len(value) - timestamp_bytes]) == (len(value), value[: len(value) - timestamp_bytes])
