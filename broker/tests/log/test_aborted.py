"""Tests of the index of aborted transactions (`.txnindex`): its format, lookups, and correctness after crashes and compaction.

`stop()` is a clean stop, `die()` a kill (`die("torn")` a power cut), `open()` a restart, and `clean()` runs log compaction.
`values(log)` returns what a read_committed consumer gets.
"""

import logging
import uuid

import pytest
from tinykraft.log.aborted import WINDOW_ENTRIES
from tinykraft.log.file_names import ABORTED_CHECKPOINT
from tinykraft.log.log_manager import TRANSACTIONS_INDEXED
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from .directory import ROOT
from .disk import Config
from .transactional import KEY, Node, batches, values

DAY_MS = 86_400_000


def filled(count: int = 12, config: Config | None = None) -> Node:
    """Return a node with `count` transactions of one record each; the odd-numbered ones are aborted."""
    node = Node(config)
    for number in range(count):
        node.write(7, b"%d" % number, key=b"%d" % number)
        node.end(7, committed=number % 2 == 0)
    return node


def committed_values(count: int = 12) -> list[bytes]:
    """Return the values that `filled` commits: the even numbers."""
    return [b"%d" % number for number in range(0, count, 2)]


def indexes(node: Node) -> dict[str, bytes]:
    return {path: node.storage.read(path) for path in node.files(".txnindex")}


def test_index_entry_has_kafkas_format() -> None:
    node = filled(2)
    node.stop()
    # An entry has 34 bytes: version 0, then producer id, first offset, marker offset and last stable offset.
    numbers = b"".join(number.to_bytes(8, "big") for number in (7, 2, 3, 4))
    assert list(indexes(node).values()) == [b"\0\0" + numbers]


def test_log_without_transactions_has_no_transaction_index() -> None:
    node = Node()
    for _ in range(20):
        node.write(-1)
    node.stop()
    assert node.files(".txnindex") + node.files(ABORTED_CHECKPOINT) == []


def test_a_follower_writes_the_same_index() -> None:
    leader, follower = filled(), Node()
    follower.log.append_as_follower(b"".join(batch for _, batch in batches(leader.log)))
    for node in (leader, follower):
        node.stop()
    assert indexes(follower) == indexes(leader) != {}


def test_lookup_returns_only_transactions_that_overlap_the_range() -> None:
    count = 2 * WINDOW_ENTRIES + 100
    log = filled(count, Config(segment_bytes=1 << 20)).log
    for start, end in ((0, 2), (3, 4), (4, 7), (1000, 1021), (0, 2 * count), (2 * count - 9, 2 * count)):
        # The aborted records are at offsets 2, 6, 10 and so on, each followed by its marker.
        expected = [first for first in range(2, 2 * count, 4) if start <= first + 1 and first < end]
        assert [aborted.first_offset for aborted in log.aborted_among(range(start, end))] == expected


def test_aborted_records_are_hidden_when_the_marker_is_in_a_later_segment() -> None:
    node = Node()
    node.write(8, b"aborted")
    for number in range(12):
        node.write(7, b"%d" % number)
        node.end(7, committed=number % 2 == 0)
    node.end(8, committed=False)
    assert len(node.log.segments) > 2
    assert values(node.log) == committed_values()


def test_the_index_is_durable_when_the_recovery_point_has_passed_it() -> None:
    node = filled(2)
    node.flush()
    assert node.log.recovery_point == 4
    surviving = node.storage.files(surviving=True)
    assert [len(data) for path, data in surviving.items() if path.endswith(".txnindex")] == [34]


def test_the_recovery_point_waits_for_an_index_that_a_full_disk_refuses() -> None:
    node = filled(1)
    node.flush()
    node.write(7)
    node.end(7, committed=False)
    node.storage.capacity_bytes = node.storage.used_bytes
    node.flush()
    assert (node.log.recovery_point, values(node.log)) == (2, [b"0"])
    node.storage.capacity_bytes = None
    node.flush()
    assert (node.log.recovery_point, node.failures) == (4, [])


@pytest.mark.parametrize("harm", ["missing", "torn", "short", "flipped", "unreadable"])
@pytest.mark.parametrize("stop", ["clean", "killed"])
def test_damaged_or_missing_index_is_rebuilt(harm: str, stop: str) -> None:
    node = filled()
    node.flush()
    node.stop() if stop == "clean" else node.die()
    before = indexes(node)
    for path, data in before.items():
        if harm == "missing":
            node.storage.remove(path)
        elif harm == "unreadable":
            node.storage.drop_caches()
            node.storage.fail_reads(path)
        else:
            # "torn" loses part of the last entry, "short" all of it, and "flipped" has a wrong byte.
            node.storage.write_atomically(path, {"torn": data[:-3], "short": data[:-34], "flipped": b"\0\0\1" + data[3:]}[harm])
    node.open()
    assert values(node.log) == committed_values()
    node.stop()
    assert indexes(node) == before


def test_an_index_that_cannot_be_read_fails_the_read() -> None:
    node = filled()
    node.flush()
    node.storage.drop_caches()
    node.storage.fail_reads(node.files(".txnindex")[0])
    with pytest.raises(KafkaError) as caught:
        values(node.log)
    assert caught.value.code is ErrorCode.KAFKA_STORAGE_ERROR


@pytest.mark.parametrize("producers_expired", [False, True])
def test_a_directory_of_an_earlier_release_is_indexed_once(producers_expired: bool, caplog: pytest.LogCaptureFixture) -> None:
    """If the producers have expired from the snapshots, only `cluster_has_transactions` shows that indexing is needed."""
    caplog.set_level(logging.INFO)
    node = filled()
    node.stop()
    # An earlier release wrote no indexes, no file with their checksums, and no flag file that says they are complete.
    gone = [*node.files(".txnindex"), *node.files(ABORTED_CHECKPOINT), f"{ROOT}/{TRANSACTIONS_INDEXED}"]
    for path in gone:
        node.storage.remove(path)
    if producers_expired:
        empty = Node()
        empty.log.write_snapshot()
        for path in node.files(".snapshot"):
            node.storage.write_atomically(path, empty.storage.read(empty.files(".snapshot")[0]))
    for _ in range(2):
        node.open(cluster_has_transactions=producers_expired)
        assert values(node.log) == committed_values()
        node.stop()
    assert caplog.text.count("indexing the aborted transactions") == 1


def test_ordinary_start_does_not_rebuild_the_index(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    node = filled(config=Config(segment_bytes=600, cleanup_policy="compact"))
    for stop in (node.stop, node.die, node.stop):
        node.clean()
        stop()
        node.open(cluster_has_transactions=True)
    assert values(node.log) == committed_values()
    assert "indexing" not in caplog.text


def compacted_node() -> Node:
    """Return a compacted node on which an aborted record had the same key as the committed value 0."""
    node = filled(config=Config(segment_bytes=600, cleanup_policy="compact", min_cleanable_dirty_ratio=0))
    node.write(7, b"aborted", key=b"0")
    node.end(7, committed=False)
    node.write(-1, b"last")
    node.clean()
    return node


def test_compaction_removes_aborted_records_and_they_replace_nothing() -> None:
    node = compacted_node()
    assert values(node.log) == [*committed_values(), b"last"]
    # Six committed records and "last".
    assert sum(header.records_count for header, _ in batches(node.log) if not header.is_control) == 7
    # Compaction keeps a producer's last batch (offset 24) as an empty one, so its index entry stays too.
    assert [aborted.first_offset for aborted in node.log.aborted_among(range(99))] == [24]


# `expected` is how many of the 13 markers remain.
@pytest.mark.parametrize(("is_under_replicated", "expected"), [(False, 7), (True, 13)])
def test_markers_are_removed_after_their_records_unless_under_replicated(is_under_replicated: bool, expected: int) -> None:
    node = compacted_node()
    node.is_under_replicated = is_under_replicated
    node.settle(DAY_MS)
    node.write(-1, b"last")
    node.clean()
    assert sum(header.records_count for header, _ in batches(node.log) if header.is_control) == expected
    for path in node.files(".snapshot"):
        node.storage.remove(path)
    node.die()
    node.open()
    assert values(node.log) == [*committed_values(), b"last"]


def test_compaction_stops_at_an_open_transaction() -> None:
    node = Node(Config(segment_bytes=600, cleanup_policy="compact"))
    node.write(-1, b"old")
    node.write(7, b"undecided")
    for _ in range(20):
        node.write(-1, key=b"other")
    node.clean()
    node.end(7, committed=False)
    assert values(node.log) == [b"old", *[b"v"] * 20]


def test_old_snapshot_does_not_reopen_a_transaction_whose_marker_was_compacted() -> None:
    """The snapshot of a clean stop is in the middle of a segment, and is used again if a power cut tears the newer ones."""
    node = Node(Config(segment_bytes=600, cleanup_policy="compact", min_cleanable_dirty_ratio=0))
    node.write(7)
    node.stop()
    node.open()
    node.end(7, committed=True)
    for _ in range(3):
        node.settle(DAY_MS)
        node.logs.expire_producers(DAY_MS)
        node.write(-1, b"last")
        node.clean()
    assert not any(header.is_transactional for header, _ in batches(node.log))
    node.die()
    node.storage.write_atomically(node.files(".snapshot")[-1], b"")
    node.open()
    assert values(node.log) == [b"last"]


@pytest.mark.parametrize("lost", [ABORTED_CHECKPOINT, ".txnindex"])
@pytest.mark.parametrize("stop", ["clean", "power cut"])
def test_log_opens_on_a_full_disk_even_if_its_index_must_be_rebuilt(lost: str, stop: str) -> None:
    node = filled()
    node.stop()
    before = indexes(node)
    for path in node.files(lost):
        node.storage.remove(path)
    node.logs = node.start()
    node.storage.capacity_bytes = node.storage.used_bytes
    node.log = node.logs.get_or_create(*KEY, uuid.UUID(int=5), node.config)
    assert values(node.log) == committed_values()
    node.storage.capacity_bytes = None
    if stop == "clean":
        node.stop()
        # Apache Kafka may be the next to open the directory.
        assert indexes(node) == before
    else:
        node.die("torn")
    node.open()
    assert values(node.log) == committed_values()
