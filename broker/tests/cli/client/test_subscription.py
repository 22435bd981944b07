"""Tests the console consumer's record sources against a real broker: commits, rebalances and metadata changes.

A source is `OnePartition`, which reads without a group, or `GroupSubscription`, which reads as a group member. Its `poll(ms)`
yields records. The protocol "consumer" is that of KIP-848.
"""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.fetcher import Fetcher, FetcherSettings
from tinykraft.cli.client.group_offsets import committed
from tinykraft.cli.client.groups import describe_group
from tinykraft.cli.client.membership import MemberSettings
from tinykraft.cli.client.subscription import GroupSubscription, OnePartition
from tinykraft_wire.protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse, MemberIdentity
from waiting import wait_until

from ..conftest import Fresh, MakeTopic, Run

QUICK = MemberSettings(session_timeout_ms=5000, heartbeat_interval_ms=100, max_poll_interval_ms=10_000)
EARLIEST = FetcherSettings(auto_offset_reset="earliest")
Share = Callable[..., GroupSubscription]


@pytest.fixture
def group(fresh: Fresh) -> str:
    return fresh("share")


@pytest.fixture
def share(bootstrap: str, group: str) -> Iterator[Share]:
    """A function that returns a new member of `group`, subscribed to the topics. This is not a Kafka share group.

    By default, periodic commits and metadata refreshes are too rare to happen in a test. A commit interval of None turns commits
    off.
    """
    clusters: list[Cluster] = []

    def make(
        topics: set[str], commit_interval_ms: int | None = 600_000, metadata_max_age_ms: int = 600_000, protocol: str = "classic"
    ) -> GroupSubscription:
        cluster = Cluster(bootstrap, "tests")
        clusters.append(cluster)
        return GroupSubscription(
            cluster,
            group,
            QUICK._replace(group_protocol=protocol),
            Fetcher(cluster, EARLIEST),
            lambda: set(topics),
            commit_interval_ms=commit_interval_ms,
            metadata_max_age_ms=metadata_max_age_ms,
        )

    yield make
    for cluster in clusters:
        cluster.close()


def produce_numbers(run: Run, topic: str, count: int) -> None:
    lines = b"".join(b"%d\n" % number for number in range(count))
    assert run("console-producer", "--topic", topic, stdin=lines).status == 0


def poll_until(source: GroupSubscription, count: int) -> list[bytes | None]:
    found: list[bytes | None] = []
    deadline = time.monotonic() + 60
    while len(found) < count:
        assert time.monotonic() < deadline, found
        found += [consumed.record.value for consumed in source.poll(50)]
    return found


def offsets(cluster: Cluster, group: str) -> list[int]:
    """Return the group's committed offsets, sorted."""
    return sorted(stored.offset for stored in committed(cluster, group).values())


def test_single_partition_is_read_without_a_group(cluster: Cluster, run: Run, make_topic: MakeTopic) -> None:
    topic = make_topic(2)
    produce_numbers(run, topic, 3)
    found = []
    for index in (0, 1):
        source = OnePartition(Fetcher(cluster, EARLIEST), (topic, index), None)
        found += [consumed.record.value for consumed in source.poll(10)]
        source.close()
    assert found == [b"0", b"1", b"2"]


def test_consumed_offsets_are_committed_on_close(
    cluster: Cluster, run: Run, make_topic: MakeTopic, share: Share, group: str
) -> None:
    topic = make_topic()
    produce_numbers(run, topic, 10)
    source = share({topic})
    # Take exactly two of the ten fetched records.
    polled: Iterator[object] = iter(())
    while not (taken := next(polled, None)):
        polled = source.poll(50)
    assert taken
    next(polled)
    assert offsets(cluster, group) == []
    source.close()
    assert offsets(cluster, group) == [2]
    again = share({topic})
    assert poll_until(again, 8) == [b"%d" % number for number in range(2, 10)]
    again.close()
    assert offsets(cluster, group) == [10]


def test_offsets_are_committed_periodically(cluster: Cluster, run: Run, make_topic: MakeTopic, share: Share, group: str) -> None:
    topic = make_topic()
    produce_numbers(run, topic, 3)
    source = share({topic}, commit_interval_ms=0)
    poll_until(source, 3)
    list(source.poll(1))
    assert offsets(cluster, group) == [3]
    source.close()


def test_nothing_is_committed_with_auto_commit_off(
    cluster: Cluster, run: Run, make_topic: MakeTopic, share: Share, group: str
) -> None:
    topic = make_topic()
    produce_numbers(run, topic, 3)
    source = share({topic}, commit_interval_ms=None)
    poll_until(source, 3)
    source.close()
    assert offsets(cluster, group) == []


def test_second_member_resumes_where_the_first_stopped(
    cluster: Cluster, run: Run, make_topic: MakeTopic, share: Share, group: str
) -> None:
    """Offsets are committed before partitions are revoked, so no record is read twice or skipped."""
    topics = {make_topic(), make_topic()}
    moved = min(topics)
    for topic in topics:
        produce_numbers(run, topic, 5)
    wanted = set(topics)
    first, second = share(wanted), share({moved})
    assert len(poll_until(first, 10)) == 10
    assert offsets(cluster, group) == []
    wanted.remove(moved)  # The first member stays in the group, but does not ask for this topic when it joins again.
    with ThreadPoolExecutor(1) as pool:
        # Joining blocks until the first member has noticed the rebalance, and joined too.
        joining = pool.submit(lambda: list(second.poll(1)))
        wait_until(lambda: list(first.poll(10)) or joining.done(), "the rebalance to end")
    assert (joining.result(), offsets(cluster, group)) == ([], [5, 5])
    produce_numbers(run, moved, 3)
    assert poll_until(second, 3) == [b"0", b"1", b"2"]
    first.close()
    second.close()
    assert offsets(cluster, group) == [5, 8]


@pytest.mark.ci
@pytest.mark.parametrize("commit_interval_ms", [None, 600_000])
def test_with_the_consumer_protocol_a_kept_partition_continues_and_a_moved_one_resumes_from_its_commit(
    run: Run, make_topic: MakeTopic, share: Share, commit_interval_ms: int | None
) -> None:
    topics = {make_topic(), make_topic()}
    for topic in topics:
        produce_numbers(run, topic, 3)
    first, second = (share(topics, commit_interval_ms, protocol="consumer") for _ in range(2))
    poll_until(first, 6)
    again: list[list[object]] = [[], []]  # What each member reads from now on.

    def has_moved() -> bool:
        for source, found in zip((first, second), again, strict=True):
            found.extend(source.poll(10))
        return len(first._fetcher.positions) == 1 and list(second._fetcher.positions.values()) == [3]

    wait_until(has_moved, "a partition to move")
    # Without commits, the second member reads the three records of the moved partition again.
    assert list(map(len, again)) == [0, 0 if commit_interval_ms else 3]
    first.close()
    second.close()


def test_with_the_consumer_protocol_a_removed_member_joins_again(
    cluster: Cluster, run: Run, make_topic: MakeTopic, share: Share, group: str
) -> None:
    topic = make_topic()
    produce_numbers(run, topic, 1)
    source = share({topic}, protocol="consumer")
    poll_until(source, 1)
    removed = [MemberIdentity(member_id=member.member_id) for member in describe_group(cluster, group).members]
    cluster.coordinator(group).ask(LeaveGroupRequest(group_id=group, members=removed), LeaveGroupResponse)
    assert poll_until(source, 1) == [b"0"]
    source.close()
    assert (describe_group(cluster, group).state, offsets(cluster, group)) == ("Empty", [1])


def test_added_partitions_are_consumed(run: Run, make_topic: MakeTopic, share: Share) -> None:
    topic = make_topic()
    source = share({topic}, metadata_max_age_ms=1)
    produce_numbers(run, topic, 1)
    assert poll_until(source, 1) == [b"0"]
    assert run("topics", "--alter", "--topic", topic, "--partitions", "2").status == 0
    keyed = b"".join(b"key-%d\tnew\n" % number for number in range(20))
    assert run("console-producer", "--topic", topic, "--property", "parse.key=true", stdin=keyed).status == 0
    assert set(poll_until(source, 20)) == {b"new"}
    assert source._fetcher.positions.keys() == {(topic, 0), (topic, 1)}
    source.close()


def test_topics_that_match_later_are_consumed(run: Run, make_topic: MakeTopic, bootstrap: str, group: str) -> None:
    topic = make_topic()
    produce_numbers(run, topic, 2)
    wanted: set[str] = set()
    with Cluster(bootstrap, "tests") as cluster:
        source = GroupSubscription(
            cluster,
            group,
            QUICK,
            Fetcher(cluster, EARLIEST),
            lambda: set(wanted),
            commit_interval_ms=None,
            metadata_max_age_ms=1,
        )
        assert list(source.poll(1)) == []
        wanted.add(topic)
        assert poll_until(source, 2) == [b"0", b"1"]
        source.close()
