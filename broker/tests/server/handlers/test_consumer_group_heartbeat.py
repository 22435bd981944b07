"""Tests the ConsumerGroupHeartbeat and ConsumerGroupDescribe handlers (KIP-848): versions, validation and permissions."""

from typing import Any
from unittest.mock import Mock

import pytest
from tinykraft.authorizer.port import Authorizer
from tinykraft.clock.slices import finish
from tinykraft.server.handler_support.subscriptions import SUBSCRIBED_TOPICS_MAX
from tinykraft.server.handlers import consumer_group_describe
from tinykraft_wire.protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest
from tinykraft_wire.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, TopicPartitions
from tinykraft_wire.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest

from ..world import Node, codes
from .test_find_coordinator import ready

__all__ = ["ready"]
SAFE_DOWNGRADE = 2


def joining(**fields: Any) -> ConsumerGroupHeartbeatRequest:
    """Build the first heartbeat of a member, with which it joins the group g."""
    usual = {
        "group_id": "g",
        "member_id": "m",
        "rebalance_timeout_ms": 1,
        "subscribed_topic_names": ["t"],
        "topic_partitions": [],
    }
    return ConsumerGroupHeartbeatRequest(**usual | fields)


@pytest.mark.parametrize("version", [0, 1])
def test_every_version_joins_and_describes_a_group(ready: Node, version: int) -> None:
    ready.topic("t", 2)
    joined = ready.ask(joining(), version)
    assert (joined.member_id, joined.member_epoch, joined.assignment.topic_partitions[0].partitions) == ("m", 2, [0, 1])
    request = ConsumerGroupDescribeRequest(group_ids=["g", "none", "", "g"], include_authorized_operations=True)
    group, *others = ready.ask(request, version).groups
    assert (group.group_state, group.group_epoch, group.assignment_epoch, group.assignor_name) == ("Stable", 2, 2, "uniform")
    assert group.authorized_operations > 0
    (member,) = group.members
    assert (member.client_id, member.client_host, member.member_type) == ("test", "/127.0.0.1", 1 if version else -1)
    assert member.assignment == member.target_assignment
    assert [(topic.topic_name, topic.partitions) for topic in member.assignment.topic_partitions] == [("t", [0, 1])]
    assert codes(others) == ["GROUP_ID_NOT_FOUND", "INVALID_GROUP_ID", "NONE"]


@pytest.mark.ci
@pytest.mark.parametrize(
    ("fields", "code", "words"),
    [
        ({"member_id": ""}, "INVALID_REQUEST", "MemberId can't be empty."),
        ({"group_id": " "}, "INVALID_REQUEST", "GroupId can't be empty."),
        ({"instance_id": ""}, "INVALID_REQUEST", "InstanceId can't be empty."),
        ({"rack_id": ""}, "INVALID_REQUEST", "RackId can't be empty."),
        ({"rebalance_timeout_ms": -1}, "INVALID_REQUEST", "RebalanceTimeoutMs must be provided"),
        ({"topic_partitions": None}, "INVALID_REQUEST", "TopicPartitions must be empty"),
        ({"topic_partitions": [TopicPartitions()]}, "INVALID_REQUEST", "TopicPartitions must be empty"),
        ({"subscribed_topic_names": None}, "INVALID_REQUEST", "Either SubscribedTopicNames or"),
        ({"subscribed_topic_names": ["t"] * (SUBSCRIBED_TOPICS_MAX + 1)}, "INVALID_REQUEST", "at most 50000"),
        ({"member_epoch": -2}, "INVALID_REQUEST", "InstanceId can't be null."),  # -2: a static member leaves
        ({"member_epoch": -3}, "INVALID_REQUEST", "MemberEpoch is invalid."),
        ({"server_assignor": "sticky"}, "UNSUPPORTED_ASSIGNOR", "Supported assignors: uniform, range."),
        ({"group_id": "g" * 32_767, "member_epoch": 1}, "GROUP_ID_NOT_FOUND", "Consumer group ggg"),
        ({"subscribed_topic_names": [f"{n:0>30000}" for n in range(40)]}, "UNKNOWN_SERVER_ERROR", "max.message.bytes"),
    ],
)
def test_invalid_heartbeat_is_rejected(ready: Node, fields: dict[str, Any], code: str, words: str) -> None:
    response = ready.ask(joining(**fields))
    assert codes([response]) == [code]
    assert words in response.error_message


def test_a_topic_that_may_not_be_described_hides_the_group(ready: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    ready.topic("t")
    ready.ask(joining())
    monkeypatch.setattr(Authorizer, "allows", lambda self, caller, permission, name, quiet=False: name != "t")
    (group,) = ready.ask(ConsumerGroupDescribeRequest(group_ids=["g"])).groups
    assert codes([ready.ask(joining(member_id="n")), group]) == ["TOPIC_AUTHORIZATION_FAILED"] * 2
    assert group.members == []


def test_many_groups_are_described_in_steps(ready: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    """The handler is a generator that yields between groups, so that it does not block the event loop. `finish` runs the rest."""
    seen: list[str] = []
    monkeypatch.setattr(Authorizer, "allows", lambda self, caller, permission, name: seen.append(name) or name != "c")
    steps = consumer_group_describe.handle(ConsumerGroupDescribeRequest(group_ids=["a", "b", "c"]), Mock(), ready.services)
    assert (next(steps), seen) == (None, ["a"])
    assert codes(finish(steps).groups) == ["GROUP_AUTHORIZATION_FAILED", "GROUP_ID_NOT_FOUND", "GROUP_ID_NOT_FOUND"]


def test_disabled_feature_logs_how_to_enable_it(ready: Node, caplog: pytest.LogCaptureFixture) -> None:
    off = FeatureUpdateKey(feature="group.version", max_version_level=0, upgrade_type=SAFE_DOWNGRADE)
    assert ready.ask(UpdateFeaturesRequest(feature_updates=[off])).error_code == 0
    ready.until(lambda: not ready.services.metadata.image.features.get("group.version"))
    (group,) = ready.ask(ConsumerGroupDescribeRequest(group_ids=["g"])).groups
    assert codes([ready.ask(joining()), ready.ask(joining()), group]) == ["UNSUPPORTED_VERSION"] * 3
    assert caplog.text.count("upgrade --feature group.version=1") == 1


def test_a_pattern_matches_only_what_the_principal_may_describe(ready: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    ready.topic("t")
    ready.topic("u")
    monkeypatch.setattr(Authorizer, "allows", lambda self, caller, permission, name, quiet=False: name != "t")
    ready.ask(joining(subscribed_topic_names=[], subscribed_topic_regex="[tu]"))
    group = ready.services.groups.runtime.find("g").consumers.find("g")
    ready.until(lambda: bool(group.resolved_regexes))
    assert group.subscribed_topics == {"u"}
