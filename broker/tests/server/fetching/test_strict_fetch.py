"""Tests that a broker with `request.strict.enable` cuts fetches as Kafka does. `tests/differential` compares the two."""

from collections.abc import Iterator

import pytest

from ..handlers.sharing import RELEASE, Member, acquired, partitions
from ..handlers.test_fetch import BY_NAME, request, values, wanted
from ..handlers.test_share_fetch import prepare
from ..world import Node, batch, running

VALUE = b"v" * 31
BATCH_BYTES = 100


@pytest.fixture
def node() -> Iterator[Node]:
    """A strict broker whose topic t has five batches in each of its first two partitions."""
    assert len(batch(VALUE)) == BATCH_BYTES
    with running(request_strict_enable="true") as started:
        prepare(started)
        for index in (0, 1) * 5:
            started.produce("t", VALUE, index=index)
        yield started


def sizes(response) -> list[int]:
    return [len(data.records) for data in partitions(response)]


def test_records_end_at_the_limit(node: Node) -> None:
    stored = bytes(node.partition("t").log.read(0, 1000, 5)[0])
    for partition_max_bytes, max_bytes, expected in [
        (250, 1000, [250, 250]),
        (101, 1000, [101, 101]),
        (250, 380, [250, 130]),
        (250, 349, [250, 0]),  # A partition never begins with a cut batch.
        (99, 1000, [100, 0]),  # Only the response's first batch may exceed a limit.
        (250, 0, [100, 0]),
        (501, 2000, [500, 500]),
    ]:
        response = node.ask(request(wanted("t", 0, 0, max_bytes=partition_max_bytes), max_bytes=max_bytes), BY_NAME)
        assert [bytes(data.records) for data in partitions(response)] == [stored[:size] for size in expected]


def test_no_byte_lies_beyond_the_segment(node: Node) -> None:
    node.partition("t").log.roll(node.clock.wall_ms())
    node.produce("t", VALUE)
    assert sizes(node.ask(request(wanted("t", 4, max_bytes=150)), BY_NAME)) == [100]


def test_a_wait_counts_only_the_partitions_limit_and_ends_with_the_segment(node: Node) -> None:
    fetch = request(wanted("t", 5, max_bytes=50), min_bytes=80, max_wait_ms=60_000)
    asked = node.send(fetch, BY_NAME)
    node.produce("t", VALUE)
    node.pass_time(100)
    assert not asked.answers
    assert sizes(node.send(fetch, BY_NAME).answers[0]) == [100]

    node.partition("t").log.roll(node.clock.wall_ms())
    node.produce("t", VALUE)
    node.pass_time(100)
    assert sizes(asked.answers[0]) == [100]


@pytest.mark.parametrize("replica_id", [-1, 9], ids=["consumer", "follower"])
def test_missing_partitions_come_last_in_an_entry_of_their_own(node: Node, replica_id: int) -> None:
    node.topic("u")
    response = node.ask(request(wanted("u", 0, 0), wanted("t", 0), replica_id=replica_id), BY_NAME)
    assert [topic.topic for topic in response.responses] == ["u", "t", "u"]


def test_a_share_fetch_is_cut_only_after_a_single_batch(node: Node) -> None:
    member = Member(node)
    assert sizes(member.fetch(max_bytes=150)) == [150]
    assert sizes(member.fetch(max_bytes=250, max_records=1)) == [100]
    assert sizes(member.fetch(max_bytes=250)) == [200]
    assert sizes(member.fetch(max_bytes=150)) == [100]  # the log's last batch


def test_a_share_fetch_divides_its_limit_among_the_partitions(node: Node) -> None:
    member = Member(node, indexes=(0, 1))
    member.fetch(max_records=1)  # This loads the states of both.
    node.pass_time(5)
    assert sizes(member.fetch(max_bytes=301)) == [151, 150]


def test_a_share_fetch_has_the_batches_between_acquired_ones(node: Node) -> None:
    member = Member(node)
    member.fetch()
    response = member.fetch((1, 1, RELEASE), (3, 3, RELEASE))
    assert acquired(response) == [(1, 1, 2), (3, 3, 2)]
    assert values(partitions(response)[0]) == [VALUE] * 3


def test_a_share_fetch_counts_only_each_partitions_limit_towards_min_bytes(node: Node) -> None:
    member = Member(node, indexes=(0, 2))
    member.wait(min_bytes=300, max_bytes=400)
    node.produce("t", VALUE, index=2)
    assert sizes(member.woken()) == [200, 100]


def test_aborted_transactions_reach_to_the_index_entry_that_kafka_finds(node: Node) -> None:
    node.topic("u", index_interval_bytes="150")
    for _ in range(5):
        node.produce("u", VALUE)
    index = node.partition("u").log.active.offset_index  # It has the batches at 200 and 400.
    assert [index.offset_from(position) for position in (199, 200, 400, 401)] == [2, 4, 4, None]
