"""Conformance tests of share groups (KIP-932) with raw requests: membership, offsets, and the share coordinator's stored state.

`built` makes a request from plain values, and `configure` gives a group short heartbeat intervals.
"""

import uuid
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic
from tinykraft.server.api_table import BY_KEY
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.types import uuid_to_base64
from waiting import TIMEOUT_SECONDS, wait_until

from .conftest import Target
from .every_api import built
from .raw import Raw
from .sharing import configure
from .test_confluent_kafka import send
from .test_groups_raw import is_loaded

MakeTopic = Callable[..., str]
NOT_READY = ("COORDINATOR_NOT_AVAILABLE", "COORDINATOR_LOAD_IN_PROGRESS", "NOT_COORDINATOR")


def code(answer: Any) -> str:
    return ErrorCode(answer.error_code).name


class Group:
    """Sends the requests that members, administrators and other brokers make about one share group."""

    def __init__(self, target: Target, raw: Raw) -> None:
        self.target, self.raw, self.name = target, raw, target.fresh("shared")
        self.epochs: dict[str, int] = {}
        self.assigned: dict[str, set[tuple[uuid.UUID, int]]] = {}
        configure(target.bootstrap_servers, self.name)
        wait_until(lambda: is_loaded(raw, self.name), "the group coordinator")

    def ask(self, key: ApiKey, **values: Any) -> Any:
        api = BY_KEY[key]
        if any(field.name == "group_id" for field in api.request.FIELDS):
            values = {"group_id": self.name} | values
        return self.raw.ask(built(api.request, values, api.last))

    def topic_id(self, topic: str) -> uuid.UUID:
        return self.ask(ApiKey.METADATA, topics=[{"name": topic}]).topics[0].topic_id

    # Members.

    def beat(self, member: str, topics: list[str] | None = None, **values: Any) -> Any:
        """Send a member's heartbeat, which joins the group if the member is new. Remember its epoch and assignment."""
        values = {"member_epoch": self.epochs.get(member, 0)} | values
        answer = self.ask(ApiKey.SHARE_GROUP_HEARTBEAT, member_id=member, subscribed_topic_names=topics, **values)
        if answer.member_epoch > 0:
            self.epochs[member] = answer.member_epoch
        if answer.assignment is not None:
            self.assigned[member] = {
                (topic.topic_id, i) for topic in answer.assignment.topic_partitions for i in topic.partitions
            }
        return answer

    def settle(self, *sizes: int) -> None:
        """Send heartbeats until all members have the same epoch, and assignments of these sizes in any order."""

        def is_settled() -> bool:
            answers = [self.beat(member) for member in self.epochs]
            assert {code(answer) for answer in answers} == {"NONE"}, answers
            have = sorted(len(self.assigned[member]) for member in self.epochs)
            return have == sorted(sizes) and set(self.epochs.values()) == {self.describe().group_epoch}

        wait_until(is_settled, f"members with {sizes} partitions")

    def leave(self, member: str) -> Any:
        del self.epochs[member]
        return self.beat(member, member_epoch=-1)

    def visit(self, topic: str, partitions: int) -> None:
        """Initialize the topic's share partitions by letting a member join and leave."""
        self.beat("visitor", [topic])
        self.settle(partitions)
        assert code(self.leave("visitor")) == "NONE"

    # Administrators.

    def describe(self) -> Any:
        return self.ask(ApiKey.SHARE_GROUP_DESCRIBE, group_ids=[self.name]).groups[0]

    def offsets(self, topics: list[dict[str, Any]] | None = None) -> dict[tuple[str, int], tuple[str, int, int]]:
        """Return the error, start offset and lag of each partition."""
        (group,) = self.ask(ApiKey.DESCRIBE_SHARE_GROUP_OFFSETS, groups=[{"group_id": self.name, "topics": topics}]).groups
        assert code(group) == "NONE", group
        return {
            (topic.topic_name, partition.partition_index): (code(partition), partition.start_offset, partition.lag)
            for topic in group.topics
            for partition in topic.partitions
        }

    def alter(self, offsets: dict[str, dict[int, int]]) -> Any:
        topics = [
            {"topic_name": topic, "partitions": [{"partition_index": index, "start_offset": at} for index, at in starts.items()]}
            for topic, starts in offsets.items()
        ]
        return self.ask(ApiKey.ALTER_SHARE_GROUP_OFFSETS, topics=topics)

    def delete_offsets(self, *topics: str) -> Any:
        return self.ask(ApiKey.DELETE_SHARE_GROUP_OFFSETS, topics=[{"topic_name": topic} for topic in topics])

    def delete(self) -> str:
        return code(self.ask(ApiKey.DELETE_GROUPS, groups_names=[self.name]).results[0])

    # Brokers.

    def state(self, key: ApiKey, topic_id: uuid.UUID, partition: int = 0, **values: Any) -> Any:
        """Send a request to the share coordinator, retrying until it has loaded its state."""
        answers = []

        def is_answered() -> bool:
            self.ask(ApiKey.FIND_COORDINATOR, key_type=2, coordinator_keys=[f"{self.name}:{uuid_to_base64(topic_id)}:0"])
            response = self.ask(key, topics=[{"topic_id": topic_id, "partitions": [{"partition": partition, **values}]}])
            answers.append(response.results[0].partitions[0])
            return code(answers[-1]) not in NOT_READY

        wait_until(is_answered, "the share coordinator")
        return answers[-1]

    def write(self, topic_id: uuid.UUID, *batches: tuple[int, int, int, int], **values: Any) -> str:
        """Send WriteShareGroupState, and return the name of the error code.

        A batch is (first offset, last offset, state, delivery count). State 0 is available, 2 acknowledged and 4 archived.
        """
        names = ("first_offset", "last_offset", "delivery_state", "delivery_count")
        listed = [dict(zip(names, batch, strict=True)) for batch in batches]
        return code(self.state(ApiKey.WRITE_SHARE_GROUP_STATE, topic_id, state_batches=listed, **values))


@pytest.fixture
def group(target: Target) -> Iterator[Group]:
    with Raw(target) as raw:
        yield Group(target, raw)


def test_members_share_partitions_evenly(group: Group, make_topic: MakeTopic) -> None:
    topic = make_topic(2)
    for member, sizes in (("a", (2,)), ("b", (1, 1)), ("c", (1, 1, 2)), ("d", (1, 1, 1, 1))):
        assert group.beat(member, [topic], rack_id="r").member_id == member
        group.settle(*sizes)
    # Four members share two partitions, so each partition has two members.
    assert sorted(index for partitions in group.assigned.values() for _, index in partitions) == [0, 0, 1, 1]
    quiet = group.beat("a")
    assert (quiet.assignment, quiet.heartbeat_interval_ms) == (None, 100)
    assert group.beat("a", [topic]).assignment is not None

    described = group.describe()
    assert (described.group_state, described.assignor_name) == ("Stable", "simple")
    assert described.assignment_epoch == described.group_epoch
    member = next(candidate for candidate in described.members if candidate.member_id == "a")
    assert (member.rack_id, member.client_id, member.client_host) == ("r", "raw", "/127.0.0.1")
    assert member.subscribed_topic_names == [assigned.topic_name for assigned in member.assignment.topic_partitions] == [topic]
    listed = group.ask(ApiKey.LIST_GROUPS, types_filter=["Share"], states_filter=["stable"]).groups
    assert [(listing.protocol_type, listing.group_type) for listing in listed if listing.group_id == group.name] == [
        ("share", "share")
    ]

    for member in "bcd":
        assert group.leave(member).member_epoch == -1
    group.settle(2)
    group.leave("a")
    assert (group.describe().group_state, group.describe().members) == ("Empty", [])


def test_invalid_heartbeats_are_rejected(group: Group, make_topic: MakeTopic) -> None:
    topic = make_topic()
    invalid = [
        group.beat("", [topic]),
        group.beat("m" * 37, [topic]),
        group.beat("a"),
        group.beat("a", []),
        group.beat("a", [topic], rack_id=" "),
        group.beat("a", [topic], group_id=""),
        group.beat("a", [topic], member_epoch=-2),
    ]
    assert {code(answer) for answer in invalid} == {"INVALID_REQUEST"}
    assert {code(group.beat("a", member_epoch=epoch)) for epoch in (1, -1)} == {code(group.describe())} == {"GROUP_ID_NOT_FOUND"}
    group.beat("a", [topic])
    group.settle(1)
    assert {code(group.beat("b", member_epoch=epoch)) for epoch in (1, -1)} == {"UNKNOWN_MEMBER_ID"}
    epochs = [group.epochs["a"]]
    for member in "bc":
        group.beat(member, [topic])
        group.settle(*[1] * len(group.epochs))
        epochs.append(group.epochs["a"])
    # Only the member's current epoch and the one before it are accepted.
    answers = [code(group.beat("a", member_epoch=epoch)) for epoch in (*epochs, epochs[-1] + 1)]
    assert answers == ["FENCED_MEMBER_EPOCH", "NONE", "NONE", "FENCED_MEMBER_EPOCH"]
    assert group.beat("a", [topic], member_epoch=0).member_epoch == epochs[-1]


def test_assignment_follows_a_topic_that_is_created_grown_deleted_and_recreated(
    group: Group, target: Target, make_topic: MakeTopic
) -> None:
    admin, topic, other = AdminClient({"bootstrap.servers": target.bootstrap_servers}), target.fresh("late"), make_topic()
    group.beat("a", [topic])
    group.settle(0)
    for change, size in (
        (lambda: admin.create_topics([NewTopic(topic, 1, 1)]), 1),
        (lambda: admin.create_partitions([NewPartitions(topic, 3)]), 3),
        (lambda: admin.delete_topics([topic]), 0),
        (lambda: admin.create_topics([NewTopic(topic, 2, 1)]), 2),
    ):
        change()[topic].result(TIMEOUT_SECONDS)
        group.settle(size)
        added = (1, 2) if (target.name, size) == ("ours", 3) else ()  # A known difference; see docs/broker.md.
        expected = {(topic, index): ("NONE", 0, 0) if index in added else ("NONE", -1, -1) for index in range(size)}
        assert group.offsets() == expected
    assert {topic_id for topic_id, _ in group.assigned["a"]} == {group.topic_id(topic)}
    group.beat("a", [other])
    group.settle(1)
    assert group.assigned["a"] == {(group.topic_id(other), 0)}


def test_group_id_cannot_be_used_by_two_group_types(group: Group, target: Target, make_topic: MakeTopic) -> None:
    topic = make_topic()
    group.visit(topic, 1)
    ask, partitions = group.ask, [{"topic_id": group.topic_id(topic), "name": topic, "partitions": [{"partition_index": 0}]}]
    join = {"member_id": "m", "rebalance_timeout_ms": 1000, "subscribed_topic_names": [topic], "topic_partitions": []}
    refused = [
        ask(ApiKey.OFFSET_COMMIT, topics=partitions).topics[0].partitions[0],
        ask(ApiKey.OFFSET_DELETE, topics=[{"name": topic, "partitions": [{"partition_index": 0}]}]),
        ask(ApiKey.DESCRIBE_GROUPS, groups=[group.name]).groups[0],
        ask(ApiKey.CONSUMER_GROUP_DESCRIBE, group_ids=[group.name]).groups[0],
        ask(ApiKey.CONSUMER_GROUP_HEARTBEAT, **join),
    ]
    assert [code(answer) for answer in refused] == ["GROUP_ID_NOT_FOUND"] * len(refused)
    fetched = ask(ApiKey.OFFSET_FETCH, groups=[{"group_id": group.name, "topics": None}]).groups[0]
    classic = ask(ApiKey.JOIN_GROUP, session_timeout_ms=10_000, protocol_type="consumer", protocols=[{"name": "range"}])
    assert (code(fetched), fetched.topics, code(classic)) == ("NONE", [], "INCONSISTENT_GROUP_PROTOCOL")

    # Once the share group is deleted, a commit makes its id a classic group, and then the share requests are refused.
    assert group.delete() == "NONE"
    assert code(ask(ApiKey.OFFSET_COMMIT, topics=partitions).topics[0].partitions[0]) == "NONE"
    refused = [group.beat("a", [topic]), group.describe(), group.alter({topic: {0: 0}}), group.delete_offsets(topic)]
    assert [code(answer) for answer in refused] == ["GROUP_ID_NOT_FOUND"] * len(refused)
    assert group.offsets() == {}


def test_offsets_are_altered_described_and_deleted(group: Group, target: Target, make_topic: MakeTopic) -> None:
    topic, other = make_topic(), make_topic()
    send(target, topic, [b"v"] * 10)
    assert code(group.delete_offsets(topic)) == group.delete() == "GROUP_ID_NOT_FOUND"
    group.beat("a", [topic])
    group.settle(1)
    assert code(group.alter({topic: {0: 3}})) == code(group.delete_offsets(topic)) == group.delete() == "NON_EMPTY_GROUP"
    group.leave("a")

    altered = group.alter({topic: {0: 3, 1: 3}, "absent": {0: 3}})
    assert {(response.topic_name, p.partition_index): code(p) for response in altered.responses for p in response.partitions} == {
        (topic, 0): "NONE",
        (topic, 1): "UNKNOWN_TOPIC_OR_PARTITION",
        ("absent", 0): "UNKNOWN_TOPIC_OR_PARTITION",
    }
    assert group.offsets() == {(topic, 0): ("NONE", 3, 7)}  # 7 of the 10 records are left.
    assert group.write(group.topic_id(topic), (6, 7, 2, 1), state_epoch=-1, start_offset=4, delivery_complete_count=2) == "NONE"
    named = [{"topic_name": name, "partitions": [0]} for name in (topic, other, "absent")]
    nothing = {(name, 0): ("NONE", -1, -1) for name in (topic, other, "absent")}
    assert group.offsets(named) == nothing | {(topic, 0): ("NONE", 4, 4)}

    deleted = {response.topic_name: code(response) for response in group.delete_offsets(topic, other, "absent").responses}
    assert deleted == {topic: "NONE", other: "UNKNOWN_TOPIC_OR_PARTITION", "absent": "UNKNOWN_TOPIC_OR_PARTITION"}
    assert (group.offsets(), group.offsets(named)) == ({}, nothing)


def test_altering_makes_a_group_and_deleting_removes_its_state(group: Group, make_topic: MakeTopic) -> None:
    topic = make_topic(2)
    # Kafka's coordinators hear of a topic later than its clients.
    wait_until(lambda: code(group.alter({topic: {1: 0}}).responses[0].partitions[0]) == "NONE", "the topic to be known")
    wait_until(lambda: group.offsets() == {(topic, 1): ("NONE", 0, 0)}, "the offset")
    assert group.describe().group_state == "Empty"
    group.visit(topic, 2)
    assert group.offsets() == {(topic, 0): ("NONE", -1, -1), (topic, 1): ("NONE", 0, 0)}
    assert (group.delete(), code(group.describe())) == ("NONE", "GROUP_ID_NOT_FOUND")
    assert code(group.state(ApiKey.READ_SHARE_GROUP_STATE, group.topic_id(topic), 1)) == "INVALID_REQUEST"


def test_share_coordinator_merges_state_batches_and_fences_old_epochs(group: Group, make_topic: MakeTopic) -> None:
    topic_id, state = group.topic_id(make_topic()), group.state
    initialize, read = ApiKey.INITIALIZE_SHARE_GROUP_STATE, ApiKey.READ_SHARE_GROUP_STATE

    def summary() -> tuple[int, ...]:
        found = state(ApiKey.READ_SHARE_GROUP_STATE_SUMMARY, topic_id)
        return found.error_code, found.state_epoch, found.leader_epoch, found.start_offset, found.delivery_complete_count

    # Before its initialization, a share partition can be neither written nor read.
    wait_until(lambda: summary() == (0, 0, 0, -1, -1), "the topic to be known")
    assert group.write(topic_id) == code(state(read, topic_id)) == "INVALID_REQUEST"
    assert [code(state(initialize, *where)) for where in ((topic_id, 1), (uuid.uuid4(), 0), (topic_id, -1))] == [
        *["UNKNOWN_TOPIC_OR_PARTITION"] * 2,
        "INVALID_REQUEST",
    ]
    assert code(state(initialize, topic_id, state_epoch=5, start_offset=-1)) == "NONE"
    assert (code(state(read, topic_id, leader_epoch=3)), summary()) == ("NONE", (0, 5, 3, -1, -1))
    # Later batches are merged with the stored ones, and offsets below the start offset are dropped.
    epochs = {"state_epoch": 5, "leader_epoch": 3}
    assert group.write(topic_id, (0, 9, 0, 1), (20, 29, 2, 1), start_offset=2, **epochs) == "NONE"
    more = ((4, 5, 2, 2), (8, 12, 4, 1), (25, 39, 2, 1), (27, 27, 0, 1))
    assert group.write(topic_id, *more, start_offset=-1, delivery_complete_count=27, **epochs) == "NONE"
    stored = state(read, topic_id, leader_epoch=4)
    batches = [
        (batch.first_offset, batch.last_offset, batch.delivery_state, batch.delivery_count) for batch in stored.state_batches
    ]
    assert batches == [(2, 3, 0, 1), (4, 5, 2, 2), (6, 7, 0, 1), (8, 12, 4, 1), (20, 39, 2, 1)]
    assert (stored.state_epoch, stored.start_offset, summary()) == (5, 2, (0, 5, 4, 2, 27))

    # The read above raised the leader epoch to 4, which fences epoch 3.
    assert group.write(topic_id, **epochs) == code(state(read, topic_id, leader_epoch=3)) == "FENCED_LEADER_EPOCH"
    # Initializing again clears the batches and fences the older state epoch.
    assert code(state(initialize, topic_id, state_epoch=6, start_offset=1)) == "NONE"
    assert (summary(), state(read, topic_id, leader_epoch=4).state_batches) == ((0, 6, 0, 1, 0), [])
    assert group.write(topic_id, state_epoch=5, leader_epoch=4) == "FENCED_STATE_EPOCH"
    assert code(state(initialize, topic_id, state_epoch=5)) == "FENCED_STATE_EPOCH"
    assert [code(state(ApiKey.DELETE_SHARE_GROUP_STATE, topic_id)) for _ in range(2)] == ["NONE", "NONE"]
    assert summary() == (0, 0, 0, -1, -1)
    assert group.ask(read, group_id="", topics=[{"topic_id": topic_id, "partitions": [{}]}]).results == []


def test_find_coordinator_validates_the_share_key(group: Group) -> None:
    """A share coordinator's key (key type 2) is "group:topic id:partition"."""
    known = uuid_to_base64(uuid.uuid4())

    def find(key: str) -> str:
        return code(group.ask(ApiKey.FIND_COORDINATOR, key_type=2, coordinator_keys=[key]).coordinators[0])

    assert {find(key) for key in ("g", f":{known}:0", "g:topic:0", f"g:{known}:x")} == {"INVALID_REQUEST"}
    wait_until(lambda: find(f"with:colon:{known}:0") == "NONE", "the share coordinator")
