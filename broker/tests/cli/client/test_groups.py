"""Tests listing and describing groups, and `tinykraft groups`, against a real broker."""

from collections.abc import Callable, Iterator
from types import SimpleNamespace

import pytest
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.group_offsets import commit
from tinykraft.cli.client.groups import describe_group, list_groups
from tinykraft.cli.client.membership import Member, MemberSettings
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.list_groups import ListedGroup, ListGroupsResponse

from ..conftest import Fresh, MakeTopic, Run

Join = Callable[..., Member]


@pytest.fixture
def join(bootstrap: str) -> Iterator[Join]:
    """A function that adds a member to a group. The members leave when the test ends."""
    held: list[tuple[Member, Cluster]] = []

    def join_group(group: str, topic: str, **settings: object) -> Member:
        cluster = Cluster(bootstrap, "described")
        chosen = MemberSettings()._replace(**settings)  # type: ignore[arg-type]
        # The last argument tells the member the partition count of each topic.
        member = Member(cluster, group, chosen, lambda topics: dict.fromkeys(topics, 2))
        held.append((member, cluster))
        member.join({topic})
        return member

    yield join_group
    for member, cluster in held:
        member.leave()
        cluster.close()


def test_groups_are_filtered_by_state(cluster: Cluster, make_topic: MakeTopic, fresh: Fresh, join: Join) -> None:
    topic, empty, stable = make_topic(2), fresh("empty"), fresh("stable")
    commit(cluster, empty, {(topic, 0): 1})
    join(stable, topic)

    def ids(*states: str) -> set[str]:
        return {group.group_id for group in list_groups(cluster, states)} & {empty, stable}

    assert ids() == {empty, stable}
    assert ids("Empty") == {empty}
    assert ids("Stable", "Dead") == {stable}
    listed = {group.group_id: group for group in list_groups(cluster)}
    assert (listed[stable].group_state, listed[stable].protocol_type) == ("Stable", "consumer")
    assert list(listed) == sorted(listed)
    assert {group.group_id for group in list_groups(cluster, types=["Consumer"])} & {empty, stable} == set()


def test_a_broker_that_loads_its_groups_is_asked_again(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    responses = [
        ListGroupsResponse(error_code=ErrorCode.COORDINATOR_LOAD_IN_PROGRESS),
        ListGroupsResponse(groups=[ListedGroup(group_id="late")]),
    ]
    asked = SimpleNamespace(ask=lambda request, kind: responses.pop(0))
    monkeypatch.setattr(cluster, "node", lambda node_id: asked)
    assert [group.group_id for group in list_groups(cluster)] == ["late"]
    assert responses == []


def test_describe_returns_members_and_their_partitions(cluster: Cluster, make_topic: MakeTopic, fresh: Fresh, join: Join) -> None:
    topic, group = make_topic(2), fresh("described")
    join(group, topic, group_instance_id="one")
    found = describe_group(cluster, group)
    assert (found.group_id, found.state, found.protocol, found.coordinator.node_id) == (group, "Stable", "range", 1)
    (member,) = found.members
    assert (member.instance_id, member.client_id, member.host) == ("one", "described", "/127.0.0.1")
    assert member.partitions == [(topic, 0), (topic, 1)]


def test_group_with_only_offsets_is_described_as_empty(cluster: Cluster, make_topic: MakeTopic, fresh: Fresh) -> None:
    group = fresh("simple")
    commit(cluster, group, {(make_topic(), 0): 1})
    found = describe_group(cluster, group)
    assert (found.state, found.protocol, found.members) == ("Empty", "", [])


def test_describing_an_unknown_group_raises_group_id_not_found(cluster: Cluster) -> None:
    with pytest.raises(KafkaError, match="group 'nobody' does not exist; --list shows those that do") as raised:
        describe_group(cluster, "nobody")
    assert raised.value.code is ErrorCode.GROUP_ID_NOT_FOUND


def test_the_command_lists_type_and_protocol(run: Run, make_topic: MakeTopic, fresh: Fresh, join: Join) -> None:
    group = fresh("listed")
    join(group, make_topic(2))
    line = f"{group} Classic consumer"
    assert run("groups", "--list").lines[0] == "GROUP TYPE PROTOCOL"
    assert line in run("groups", "--list", "--group-type", "Classic", "--protocol", "consumer").lines
    assert line not in run("groups", "--list", "--protocol", "connect").lines
    assert "cannot be used with" in run("groups", "--list", "--share", "--protocol", "share").err
