"""Tests of the ledger in which `board load` records its writes: order, interrupted writes, and write errors.

`board verify` later checks that none of these writes was lost. An `Entry` is an operation and an article id; it is `certain` if
the service acknowledged it. `sent` records a write before its request, and `add` or `refused` records the outcome.
"""

import errno
import os
from dataclasses import replace
from pathlib import Path

import pytest
from board_cli.sample.ledger import Entry, Ledger, read_ledgers


def test_entries_are_readable_in_order_before_the_ledger_is_closed(tmp_path: Path) -> None:
    entries = [
        Entry("create", "1", version=1),
        Entry("like", "1", user_id="7"),
        Entry("comment", "1", certain=False, comment_id="9"),
    ]
    ledger = Ledger(tmp_path / "ledger" / "1.jsonl")
    for entry in entries:
        ledger.add(entry)
    # A load that is killed never closes its ledger.
    assert list(read_ledgers(tmp_path / "ledger")) == entries
    assert ledger.count == 3
    ledger.close()


def test_ledger_files_are_read_in_the_order_of_their_names(tmp_path: Path) -> None:
    for name in ("20260302-000000-1", "20260301-000000-1"):
        ledger = Ledger(tmp_path / f"{name}.jsonl")
        ledger.add(Entry("create", name))
        ledger.close()
    assert [entry.article_id for entry in read_ledgers(tmp_path)] == ["20260301-000000-1", "20260302-000000-1"]


def test_truncated_last_line_is_skipped(tmp_path: Path) -> None:
    path = tmp_path / "1.jsonl"
    ledger = Ledger(path)
    ledger.add(Entry("create", "1"))
    ledger.close()
    path.write_bytes(path.read_bytes() + b'{"operation":"cre')
    assert list(read_ledgers(tmp_path)) == [Entry("create", "1")]


def test_write_without_an_outcome_is_read_as_uncertain(tmp_path: Path) -> None:
    """A killed load may have sent a write without receiving the response."""
    ledger = Ledger(tmp_path / "1.jsonl")
    liked, unliked, other = Entry("like", "1", user_id="7"), Entry("unlike", "1", user_id="7"), Entry("delete", "2")
    for entry in (liked, unliked):
        ledger.sent(entry)
        if entry is liked:
            ledger.add(entry)
    ledger.sent(other)
    ledger.refused(other)
    assert list(read_ledgers(tmp_path)) == [liked, replace(unliked, certain=False)]
    assert ledger.count == 1, "only entries that were added are counted"
    ledger.close()


def test_missing_ledger_directory_gives_no_entries(tmp_path: Path) -> None:
    assert list(read_ledgers(tmp_path / "none")) == []


@pytest.mark.skipif(not os.path.exists("/dev/full"), reason="needs /dev/full")
def test_ledger_rejects_all_entries_after_a_write_error() -> None:
    ledger = Ledger(Path("/dev/full"))
    for _ in range(2):  # The ledger stays failed, even if there were room again.
        with pytest.raises(OSError, match="No space left") as raised:
            ledger.add(Entry("create", "1"))
        assert raised.value.errno == errno.ENOSPC
    assert ledger.count == 0
    with pytest.raises(OSError, match="No space left"):
        ledger.close()
