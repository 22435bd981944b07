"""Checks that the `tinykraft_cluster` monitoring library reports transactions alike for tinykraft and Apache Kafka.

`Transacting` is a transactional producer whose `write` begins a transaction if none is open. `Watch.snapshot()` returns the
cluster's state as a `Cluster`; its `transactions_complete` says that all coordinators have answered. A marker is the control
record that ends a transaction, and takes an offset.
"""

import asyncio
import time
from collections.abc import Callable
from contextlib import closing

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from tinykraft_cluster import records
from tinykraft_cluster.conversation import ask_once
from tinykraft_cluster.records import Excerpt, Marker, Outcome, before
from tinykraft_cluster.snapshots import Watch, address_of
from tinykraft_cluster.values import Cluster, Position
from transacting import TRANSACTION_TIMEOUT_MS, Transacting
from waiting import TIMEOUT_SECONDS

from .conftest import Target


async def until(watch: Watch, holds: Callable[[Cluster], object]) -> Cluster:
    """Take snapshots until one satisfies `holds`, and return that one."""
    async with asyncio.timeout(TIMEOUT_SECONDS):
        while not holds(found := await watch.snapshot()):
            await asyncio.sleep(0.02)
    return found


def excerpt(target: Target, topic: str, offset: int | None = None, count: int = 25, *, with_transactions: bool = True) -> Excerpt:
    """Read the last `count` records before `offset` in partition 0, or before its end."""
    return asyncio.run(
        ask_once(
            address_of(target.bootstrap_servers),
            lambda connection: before(connection, (topic, 0), offset, count, with_transactions=with_transactions),
            TIMEOUT_SECONDS,
        )
    )


def outcomes_of(found: Excerpt) -> list[str]:
    """Return "commit" or "abort" for each marker, and for each record its transaction's outcome, or "plain" if it has none."""
    return [
        ("commit" if record.committed else "abort") if isinstance(record, Marker) else found.outcomes.get(record.offset, "plain")
        for record in found.records
    ]


def test_an_open_transaction_holds_the_last_stable_offset(target: Target, make_topic: Callable[..., str]) -> None:
    topic, writer = make_topic(3), Transacting(target.bootstrap_servers)
    writer.write(topic, b"a").commit()
    began_ms = time.time() * 1000
    writer.write(topic, b"b", b"c").write(topic, b"d", partition=1)

    def offsets(found: Cluster) -> list[tuple[int | None, int | None]]:
        return [(partition.last_stable, partition.log_end) for partition in found.partitions.values() if partition.topic == topic]

    async def scenario() -> None:
        async with Watch(target.bootstrap_servers, TIMEOUT_SECONDS) as watch:
            found = await until(watch, lambda found: found.transactions_complete)
            transaction = found.transactions[writer.transactional_id]
            assert (transaction.state, transaction.coordinator, transaction.timeout_ms) == (
                "Ongoing",
                found.alive[0],
                TRANSACTION_TIMEOUT_MS,
            )
            assert transaction.partitions == ((topic, 0), (topic, 1))
            assert transaction.began_ms == pytest.approx(began_ms, abs=TIMEOUT_SECONDS * 1000)
            assert offsets(found) == [(2, 4), (0, 1), (0, 0)]
            writer.abort()
            await until(watch, lambda found: offsets(found) == [(5, 5), (2, 2), (0, 0)])
            await until(watch, lambda found: found.transactions_complete and writer.transactional_id not in found.transactions)

    asyncio.run(scenario())


def test_each_record_has_the_outcome_of_its_transaction(
    target: Target, make_topic: Callable[..., str], monkeypatch: pytest.MonkeyPatch
) -> None:
    topic, first, second = make_topic(), Transacting(target.bootstrap_servers), Transacting(target.bootstrap_servers)
    # Each value is the offset that its record gets. Markers take the offsets in between.
    first.write(topic, b"0")
    second.write(topic, b"1").commit()
    first.abort().write(topic, b"4").commit().write(topic, b"6")
    second.write(topic, b"7").abort().write(topic, b"9").commit().write(topic, b"11")
    plain = Producer({"bootstrap.servers": target.bootstrap_servers})
    plain.produce(topic, b"12")
    assert plain.flush(TIMEOUT_SECONDS) == 0

    found = excerpt(target, topic)
    stable = ["aborted", "committed", "commit", "abort", "committed", "commit"]
    assert outcomes_of(found) == [*stable, "open", "aborted", "abort", "committed", "commit", "open", "plain"]
    assert (found.last_stable, found.log_end) == (6, 13)
    assert found.producers[0] == found.producers[6] != found.producers[1]
    # Also when the marker is not in the excerpt.
    assert [outcomes_of(excerpt(target, topic, offset + 1, 1)) for offset in range(13)] == [
        [outcome] for outcome in outcomes_of(found)
    ]
    assert [record.offset for record in excerpt(target, topic, with_transactions=False).records] == [0, 1, 4, 6, 7, 9, 11, 12]

    # When the library may not read as far as a marker, it knows only what the broker reports with the record itself.
    monkeypatch.setattr(records, "FETCH_BYTES", 1)
    monkeypatch.setattr(records, "READ_BYTES_MAX", 1)
    far_from_markers = [excerpt(target, topic, offset + 1, 1).outcomes[offset] for offset in (0, 6, 7)]
    assert far_from_markers == [Outcome.ABORTED, Outcome.OPEN, Outcome.UNKNOWN]
    first.abort()
    second.abort()


def test_markers_and_aborted_records_are_no_lag(target: Target, make_topic: Callable[..., str]) -> None:
    topic, group, writer = make_topic(), target.fresh("seen"), Transacting(target.bootstrap_servers)
    writer.write(topic, b"a").commit()
    with closing(Consumer({"bootstrap.servers": target.bootstrap_servers, "group.id": group})) as consumer:
        consumer.commit(offsets=[TopicPartition(topic, 0, 1)], asynchronous=False)

    def position(found: Cluster) -> Position:
        return found.groups[group].positions[0]

    async def becomes(watch: Watch, log_end: int, lag: int) -> Position:
        def holds(found: Cluster) -> bool:
            current = position(found)
            return (current.log_end, current.lag) == (log_end, lag) and current.seconds_behind is not None

        return position(await until(watch, holds))

    async def scenario() -> None:
        async with Watch(target.bootstrap_servers, TIMEOUT_SECONDS) as watch:
            first = position(await watch.snapshot())
            assert (first.committed, first.log_end, first.lag, first.seconds_behind) == (1, 2, 0, 0.0)
            writer.write(topic, b"b", b"c")
            assert (await becomes(watch, 4, 2)).seconds_behind
            writer.abort()
            assert (await becomes(watch, 5, 0)).seconds_behind == 0.0
            writer.write(topic, b"d").commit()
            # Two markers and two aborted records precede the first unread record.
            assert (await becomes(watch, 7, 2)).skipped == 4

    asyncio.run(scenario())
