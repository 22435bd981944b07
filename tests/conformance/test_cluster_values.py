"""Checks that the `tinykraft_cluster` monitoring library reports the values that Kafka's tools print, against both brokers.

`theirs(tool, target, ...)` runs one of Kafka's tools, and `output` returns its lines. `send` produces records, `Member` is a
group consumer that `poll_until` polls, and `eventually` waits for a condition. A `Position` is a group's progress in one
partition.
"""

import asyncio
import re
from collections.abc import Callable

import pytest
from tinykraft_cluster.snapshots import take_snapshot
from tinykraft_cluster.values import Cluster, Partition, Position

from .conftest import Target
from .test_cli import output, theirs
from .test_confluent_kafka import TIMEOUT_SECONDS, Member, eventually, poll_until, send
from .test_groups_raw import commit_offsets

pytestmark = [pytest.mark.usefixtures("kafka_jars"), pytest.mark.timeout(300)]


def snapshot_of(target: Target) -> Cluster:
    return asyncio.run(take_snapshot(target.bootstrap_servers, TIMEOUT_SECONDS))


def partition_line(state: Partition) -> str:
    """Format a partition as `kafka-topics.sh --describe` does."""
    replicas, isr, elr = (",".join(map(str, ids)) for ids in (state.replicas, state.isr, state.elr))
    line = f"Topic: {state.topic} Partition: {state.index} Leader: {state.leader} Replicas: {replicas} Isr: {isr} Elr: {elr}"
    return f"{line.strip()} LastKnownElr:"


def position_line(position: Position, client_id: str) -> str:
    """Format a group's position as `kafka-consumer-groups.sh --describe` does."""
    values = (
        position.group,
        position.topic,
        position.partition,
        position.committed,
        position.log_end,
        position.lag,
        position.member,
        position.host,
        client_id,
    )
    return " ".join("-" if value is None else str(value) for value in values)


def test_partitions_and_quorum_match_kafkas_tools(target: Target, make_topic: Callable[..., str]) -> None:
    topic = make_topic(3)
    found = snapshot_of(target)
    described = [line for line in output(theirs("topics", target, "--describe", "--topic", topic)) if "Partition: " in line]
    assert [partition_line(state) for state in found.partitions.values() if state.topic == topic] == described
    (status,) = [
        line for line in output(theirs("metadata-quorum", target, "describe", "--status")) if line.startswith("LeaderEpoch")
    ]
    assert found.quorum is not None
    assert re.findall(r"\d+", status) == [str(found.quorum.epoch)]
    assert found.alive == (found.controller,)


def test_a_negative_offset_is_no_position_and_has_no_lag(target: Target, make_topic: Callable[..., str]) -> None:
    topic, group = make_topic(3), target.fresh("negative")
    commit_offsets(target, group, topic, [0, -1, -2])
    positions = snapshot_of(target).groups[group].positions
    assert [(position.partition, position.committed) for position in positions] == [(0, 0)]


def test_group_positions_and_lag_match_kafkas_tool(target: Target, make_topic: Callable[..., str]) -> None:
    topic, group = make_topic(2), target.fresh("seen")
    # One key, so one partition; the other one stays empty.
    send(target, topic, [b"x"] * 5)
    member = Member(target, group, topic, **{"client.id": "reader"})
    poll_until([member], lambda: len(member.assignment()) == 2 and len(member.values) == 5)
    member.consumer.commit(asynchronous=False)
    send(target, topic, [b"y"] * 3)
    eventually(lambda: snapshot_of(target).groups[group].state == "Stable")
    found = snapshot_of(target).groups[group]
    described = [line for line in output(theirs("consumer-groups", target, "--describe", "--group", group)) if topic in line]
    assert sorted(position_line(position, "reader") for position in found.positions) == sorted(described)
    (behind,) = [position for position in found.positions if position.lag]
    assert behind.lag == 3
    assert behind.seconds_behind is not None
    assert 0 <= behind.seconds_behind < TIMEOUT_SECONDS
    member.consumer.close()
    eventually(lambda: snapshot_of(target).groups[group].state == "Empty")
    assert snapshot_of(target).groups[group].members == ()
