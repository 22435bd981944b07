"""Tests the console consumer's `Fetcher`: positions, offset resets, skipped batches and unavailable leaders.

`assign({(topic, partition): offset})` sets the positions, the next offsets to read; None leaves that to auto.offset.reset. `poll`
fetches once and yields the records.
"""

from collections.abc import Callable, Iterator

import pytest
from tinykraft.cli.client import fetcher as module
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.fetcher import Fetcher, FetcherSettings
from tinykraft.cli.failures import Unavailable
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.fetch import AbortedTransaction, PartitionData
from tinykraft_wire.record.batch import CorruptBatch
from tinykraft_wire.record.builder import ControlType, build_batch, build_control_batch

from ..conftest import MakeTopic, Run

EARLIEST = FetcherSettings(auto_offset_reset="earliest")


@pytest.fixture
def topic(run: Run, make_topic: MakeTopic) -> str:
    """A topic with ten records in two batches."""
    name = make_topic()
    for first in (0, 5):
        lines = b"".join(b"%d\n" % number for number in range(first, first + 5))
        assert run("console-producer", "--topic", name, stdin=lines).status == 0
    return name


def values(fetcher: Fetcher, max_wait_ms: int = 100) -> list[bytes | None]:
    """Poll once, and return the values of the records."""
    return [consumed.record.value for consumed in fetcher.poll(max_wait_ms)]


def poll_often(fetcher: Fetcher) -> None:
    """Poll until a shortened retry period has certainly ended."""
    for _ in range(1000):
        values(fetcher, 1)


def numbers(first: int, end: int) -> list[bytes]:
    return [b"%d" % number for number in range(first, end)]


def test_fetch_starts_at_the_assigned_offset(cluster: Cluster, topic: str) -> None:
    fetcher = Fetcher(cluster, FetcherSettings())
    fetcher.assign({(topic, 0): 3})
    assert values(fetcher) == numbers(3, 10)
    assert fetcher.positions == {(topic, 0): 10}
    assert values(fetcher, 10) == []


@pytest.mark.parametrize(("reset", "expected"), [("earliest", numbers(0, 10)), ("latest", [])])
def test_missing_offset_follows_auto_offset_reset(cluster: Cluster, topic: str, reset: str, expected: list[bytes]) -> None:
    fetcher = Fetcher(cluster, FetcherSettings(auto_offset_reset=reset))
    fetcher.assign({(topic, 0): None})
    assert values(fetcher, 10) == expected
    assert fetcher.positions == {(topic, 0): 10}


def test_missing_offset_fails_if_auto_offset_reset_is_none(cluster: Cluster, topic: str) -> None:
    fetcher = Fetcher(cluster, FetcherSettings(auto_offset_reset="none"))
    with pytest.raises(KafkaError, match=f"no committed offset for {topic}-0, and auto.offset.reset=none"):
        fetcher.assign({(topic, 0): None})


def test_position_follows_the_last_record_returned(cluster: Cluster, topic: str) -> None:
    fetcher = Fetcher(cluster, EARLIEST)
    fetcher.assign({(topic, 0): None})
    polled = fetcher.poll(100)
    assert [next(polled).record.offset for _ in range(3)] == [0, 1, 2]
    assert fetcher.positions == {(topic, 0): 3}
    del polled
    assert values(fetcher) == numbers(3, 10)


def test_new_assignment_discards_fetched_records(cluster: Cluster, topic: str) -> None:
    fetcher = Fetcher(cluster, EARLIEST)
    fetcher.assign({(topic, 0): None})
    next(fetcher.poll(100))
    fetcher.assign({(topic, 0): 8})
    assert values(fetcher) == numbers(8, 10)


def test_an_offset_out_of_range_is_reset(cluster: Cluster, topic: str) -> None:
    fetcher = Fetcher(cluster, EARLIEST)
    fetcher.assign({(topic, 0): 1000})
    found = values(fetcher) + values(fetcher)
    assert found == numbers(0, 10)


def test_small_fetch_limit_returns_one_batch_at_a_time(cluster: Cluster, topic: str) -> None:
    fetcher = Fetcher(cluster, EARLIEST._replace(partition_max_bytes=1, max_bytes=1))
    fetcher.assign({(topic, 0): None})
    assert values(fetcher) == numbers(0, 5)
    assert values(fetcher) == numbers(5, 10)


def test_empty_assignment_returns_no_records(cluster: Cluster) -> None:
    fetcher = Fetcher(cluster, EARLIEST)
    fetcher.assign({})
    assert values(fetcher, 1) == []


def test_deleted_topic_raises_after_the_retry_period(
    cluster: Cluster, topic: str, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "UNAVAILABLE_S", 0.2)  # How long to retry unavailable leaders.
    monkeypatch.setattr("tinykraft.cli.client.cluster.CREATION_S", 0.1)  # How long to wait for auto-creation.
    fetcher = Fetcher(cluster, EARLIEST)
    fetcher.assign({(topic, 0): 10})
    assert values(fetcher, 1) == []
    run("topics", "--delete", "--topic", topic)
    with pytest.raises(KafkaError, match=f"topic '{topic}' does not exist"):
        poll_often(fetcher)


@pytest.mark.ci
def test_unavailable_leaders_are_retried_until_the_deadline(
    cluster: Cluster, topic: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    fetcher = Fetcher(cluster, EARLIEST)
    fetcher.assign({(topic, 0): 0})
    failures: list[Exception] = [
        Unavailable("it restarts"),
        KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER),
        Unavailable("it still restarts"),
    ]
    node = Cluster.node

    def failing(self: Cluster, node_id: int) -> object:
        if failures:
            raise failures.pop(0)
        return node(self, node_id)

    monkeypatch.setattr(Cluster, "node", failing)
    assert [values(fetcher) for _ in range(4)] == [[], [], [], numbers(0, 10)]
    monkeypatch.setattr(module, "UNAVAILABLE_S", 0.0)
    failures[:] = [Unavailable("it is gone")] * 1000
    with pytest.raises(Unavailable, match="it is gone"):
        poll_often(fetcher)


# Hand-made batches, given to the fetcher without a broker: transactions and damaged data.


@pytest.fixture
def take() -> Iterator[Callable[..., list[bytes | None]]]:
    """A function that feeds batches to a fetcher as if a broker had sent them, and returns the values that it yields.

    `committed` selects read_committed, `aborted` lists aborted transactions as (producer id, first offset), and `at` is the
    fetcher's position. The position afterwards is stored in the function's attribute `position`.
    """
    unreachable = Cluster("127.0.0.1:1", "tests")

    def take_batches(
        *batches: bytes, committed: bool, aborted: tuple[tuple[int, int], ...] = (), at: int = 0
    ) -> list[bytes | None]:
        fetcher = Fetcher(unreachable, FetcherSettings(read_committed=committed))
        fetcher.positions = {("t", 0): at}
        transactions = [AbortedTransaction(producer_id=producer, first_offset=offset) for producer, offset in aborted]
        fetcher._take(
            "t", PartitionData(partition_index=0, aborted_transactions=transactions, records=memoryview(b"".join(batches)))
        )
        found = values(fetcher)
        take_batches.position = fetcher.positions["t", 0]  # type: ignore[attr-defined]
        return found

    yield take_batches
    unreachable.close()


def transactional(offset: int, producer: int, *records: bytes) -> bytes:
    return build_batch([(None, value) for value in records], 1, base_offset=offset, producer_id=producer, transactional=True)


def end_marker(offset: int, producer: int, kind: ControlType) -> bytes:
    """Return the control batch that commits or aborts the producer's transaction."""
    batch = build_control_batch(kind, b"\0\0\0\0\0\0", 1, producer_id=producer, transactional=True)
    return offset.to_bytes(8, "big") + batch[8:]  # The first 8 bytes of a batch are its base offset.


# Producer 7 aborts one transaction and commits the next. Producer 8 commits its only one.
MIXED = (
    transactional(0, 7, b"a0", b"a1"),
    transactional(2, 8, b"b2"),
    build_batch([(None, b"plain3")], 1, base_offset=3),
    end_marker(4, 7, ControlType.ABORT),
    transactional(5, 7, b"a5"),
    end_marker(6, 7, ControlType.COMMIT),
    end_marker(7, 8, ControlType.COMMIT),
)


def test_aborted_records_are_skipped_only_with_read_committed(take: Callable[..., list[bytes | None]]) -> None:
    assert take(*MIXED, committed=True, aborted=((7, 0),)) == [b"b2", b"plain3", b"a5"]
    assert take.position == 8  # type: ignore[attr-defined]
    assert take(*MIXED, committed=False, aborted=((7, 0),)) == [b"a0", b"a1", b"b2", b"plain3", b"a5"]


def test_records_before_the_position_are_skipped(take: Callable[..., list[bytes | None]]) -> None:
    """A response begins with the whole batch that the position lies in."""
    assert take(transactional(0, 7, b"0", b"1", b"2"), committed=False, at=2) == [b"2"]


def test_incomplete_last_batch_is_left_for_the_next_fetch(take: Callable[..., list[bytes | None]]) -> None:
    assert take(MIXED[0], MIXED[1][:-3], committed=False) == [b"a0", b"a1"]
    assert take.position == 2  # type: ignore[attr-defined]


def test_a_damaged_batch_is_an_error(take: Callable[..., list[bytes | None]]) -> None:
    damaged = bytearray(MIXED[0])
    damaged[-1] ^= 1
    with pytest.raises(CorruptBatch):
        take(bytes(damaged), committed=False)
