"""Tests what a consumer's commits say about the records that it has read."""

from unittest.mock import Mock

import pytest
from servicekit.consuming.commits import OffsetCommits
from servicekit.consuming.last_records import LastRecord
from servicekit.consuming.read_ranges import ReadRange

PARTITION = ("orders", 0)
LAST = LastRecord(position=9, offset=8, digest="", seen_ms=5000, origin=4, origin_ms=1000)


@pytest.mark.parametrize(
    ("position", "last_records", "expected"),
    [(9, {PARTITION: LAST}, ReadRange(4, 9, 5000)), (20, {PARTITION: LAST}, None), (9, {}, None)],
    ids=["read", "moved since", "nothing read"],
)
def test_a_commit_names_only_the_records_that_were_read(position, last_records, expected) -> None:
    commits, consumer = OffsetCommits({PARTITION: position}, last_records), Mock()
    commits.add_urgent([PARTITION])
    commits.commit(consumer)
    (commit,) = consumer.commit.call_args.kwargs["offsets"]
    assert (commit.offset, ReadRange.parse(commit.metadata)) == (position, expected)


@pytest.mark.parametrize("metadata", [None, "", "AgAAAYs=", "read from=-1 to=2 by_ms=3"])
def test_the_metadata_of_other_clients_is_no_range(metadata) -> None:
    assert ReadRange.parse(metadata) is None
