"""Tests the console consumer's classic group `Member` against a real broker: joining, rebalancing, committing, leaving.

`member.join(topics)` blocks until the rebalance ends, and returns the assigned partitions. `beat()` sends a heartbeat if one is
due, and raises `Rejoin` if the member must join again. `leads` says whether it is the group's leader.
"""

import threading
import time
from collections.abc import Callable, Iterator, Mapping
from types import SimpleNamespace

import pytest
from tinykraft.cli.client import membership as module
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.groups import describe_group
from tinykraft.cli.client.membership import Member, MemberSettings, Rejoin
from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.failures import Unavailable
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse, MemberIdentity

from ..conftest import Fresh, MakeTopic

# With a heartbeat interval of 0, every `beat()` sends a heartbeat.
QUICK = MemberSettings(session_timeout_ms=5000, heartbeat_interval_ms=0, max_poll_interval_ms=10_000)
Join = Callable[..., Member]


@pytest.fixture
def topic(make_topic: MakeTopic) -> str:
    return make_topic(4)


@pytest.fixture
def group(fresh: Fresh) -> str:
    return fresh("members")


@pytest.fixture
def make(bootstrap: str, group: str) -> Iterator[Join]:
    """A function that creates a member with its own connections, as a separate process would have."""
    clusters: list[Cluster] = []

    def make_member(settings: MemberSettings = QUICK) -> Member:
        cluster = Cluster(bootstrap, "tests")
        clusters.append(cluster)

        def counts(topics: set[str]) -> Mapping[str, int]:
            return {found.name or "": len(found.partitions) for found in cluster.metadata(sorted(topics)).topics}

        return Member(cluster, group, settings, counts)

    yield make_member
    for cluster in clusters:
        cluster.close()


class RunningMember:
    """A member on a thread that sends heartbeats and rejoins, as a consumer does. `share` is its assignment."""

    def __init__(self, member: Member, topic: str) -> None:
        self.member, self.share = member, list[TopicPartition]()
        self._topic, self._stop = topic, threading.Event()
        self._thread = threading.Thread(target=self._live)
        self._thread.start()

    def _live(self) -> None:
        while not self._stop.is_set():
            try:
                self.share = self.member.join({self._topic})
                while not self._stop.wait(0.02):
                    self.member.beat()
            except Rejoin:
                self.share = []
        self.member.leave()

    def end(self) -> None:
        self._stop.set()
        self._thread.join(60)


def wait_for_rejoin(member: Member) -> None:
    """Send heartbeats until the coordinator announces a rebalance."""
    deadline = time.monotonic() + 30
    with pytest.raises(Rejoin):  # noqa: PT012 - until the coordinator says so
        while time.monotonic() < deadline:
            member.beat()
            time.sleep(0.01)


def test_only_member_gets_all_partitions(make: Join, topic: str) -> None:
    member = make()
    assert not member.joined
    assert member.join({topic}) == [(topic, index) for index in range(4)]
    assert member.joined
    assert member.leads
    member.beat()
    member.leave()
    assert not member.joined


def test_two_members_split_the_partitions_until_one_leaves(make: Join, topic: str) -> None:
    first, second = make(), make()
    first.join({topic})
    thread = threading.Thread(target=lambda: second.join({topic}))
    thread.start()
    wait_for_rejoin(first)
    mine = first.join({topic})
    thread.join(60)
    assert len(mine) == 2
    assert [first.leads, second.leads].count(True) == 1
    second.leave()
    wait_for_rejoin(first)
    assert len(first.join({topic})) == 4


def test_each_partition_is_assigned_to_exactly_one_member(make: Join, topic: str) -> None:
    consumers = [RunningMember(make(), topic) for _ in range(3)]
    deadline = time.monotonic() + 60
    try:
        while sorted(part for consumer in consumers for part in consumer.share) != [(topic, index) for index in range(4)] or any(
            not consumer.share for consumer in consumers
        ):
            assert time.monotonic() < deadline, [consumer.share for consumer in consumers]
            time.sleep(0.02)
        assert sorted(len(consumer.share) for consumer in consumers) == [1, 1, 2]
        assert [consumer.member.leads for consumer in consumers].count(True) == 1
    finally:
        for consumer in consumers:
            consumer.end()


def test_offsets_are_committed_in_a_generation(make: Join, cluster: Cluster, topic: str) -> None:
    member = make()
    member.join({topic})
    member.commit({(topic, 0): 5})
    assert member.committed() == {(topic, 0): 5}
    member._generation_id += 1  # The coordinator rejects a wrong generation.
    with pytest.raises(Rejoin):
        member.commit({(topic, 0): 6})
    assert not member.joined
    assert member.committed() == {(topic, 0): 5}


def test_removed_member_rejoins_with_a_new_id(make: Join, cluster: Cluster, group: str, topic: str) -> None:
    member = make()
    member.join({topic})
    (before,) = describe_group(cluster, group).members
    removal = LeaveGroupRequest(group_id=group, members=[MemberIdentity(member_id=before.member_id)])
    cluster.coordinator(group).ask(removal, LeaveGroupResponse)
    with pytest.raises(Rejoin):
        member.beat()
    assert not member.joined
    assert member.join({topic}) == [(topic, index) for index in range(4)]
    (after,) = describe_group(cluster, group).members
    assert after.member_id != before.member_id


def test_static_member_keeps_its_place_after_leave(make: Join, cluster: Cluster, group: str, topic: str) -> None:
    member = make(QUICK._replace(group_instance_id="one"))
    member.join({topic})
    member.leave()
    (found,) = describe_group(cluster, group).members
    assert found.instance_id == "one"
    again = make(QUICK._replace(group_instance_id="one"))
    assert len(again.join({topic})) == 4
    with pytest.raises(KafkaError, match=r"group\.instance\.id over") as raised:
        member.beat()
    assert raised.value.code is ErrorCode.FENCED_INSTANCE_ID


def test_rejected_join_raises_an_error_that_names_the_group(make: Join, group: str, topic: str) -> None:
    with pytest.raises(KafkaError, match="session timeout is not within the range") as raised:
        make(QUICK._replace(session_timeout_ms=1)).join({topic})
    assert raised.value.message is not None
    assert raised.value.message.startswith(f"group '{group}': ")


def test_heartbeats_are_sent_when_they_are_due(make: Join, topic: str, monkeypatch: pytest.MonkeyPatch) -> None:
    now = 1000.0
    # Replace the clock of the membership module only.
    monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=lambda: now, sleep=time.sleep))
    member = make(QUICK._replace(heartbeat_interval_ms=3000))
    member.join({topic})
    asked: list[object] = []
    monkeypatch.setattr(member, "_ask", lambda request, *rest: asked.append(request()))
    for now in (1000.0, 1002.9, 1003.0, 1003.1, 1005.9, 1006.0):  # noqa: B007 - the clock reads it
        member.beat()
    assert len(asked) == 2  # At 1003.0 and 1006.0.


def test_unavailable_coordinator_raises_after_the_retry_period(make: Join, topic: str, monkeypatch: pytest.MonkeyPatch) -> None:
    member = make()
    member.join({topic})
    failures: list[Exception] = [Unavailable("it restarts"), Unavailable("it restarts")]
    coordinator = Cluster.coordinator

    def failing(self: Cluster, group: str) -> object:
        if failures:
            raise failures.pop(0)
        return coordinator(self, group)

    monkeypatch.setattr(Cluster, "coordinator", failing)
    member.beat()
    monkeypatch.setattr(module, "UNAVAILABLE_S", -1.0)  # The retry period is over at once.
    failures.append(Unavailable("it is gone"))
    with pytest.raises(Unavailable, match="it is gone"):
        member.beat()
    failures.append(Unavailable("it is gone"))
    member.leave()
    assert not member.joined
