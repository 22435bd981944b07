"""Tests the table in which the outbox relay stores its offsets in Kafka, to detect a lost log, and the faults recorded there.

`Sending` stands for one batch of the relay: it reads the stored positions when it is created, and `record` stores the new ones. A
partition's position has `sent` (the offset after the last sent record), `digest` (that record's hash), `examined` (how far the
log was compared with the database) and `covered` (the offset after which the whole state was republished).

`standing()` reads the single status row. It has the `fault` (how log and database disagree), its `evidence`, the highest sent row
id, and a `revision`. The revision is an optimistic lock: `notice` (record a fault), `move` (update a position) and `clear`
(remove the fault) do nothing if the row that they are given is outdated.
"""

from typing import Any

import pytest
from servicekit.outbox import position_table as table
from servicekit.outbox.faults import Fault
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.position_table import Sending, SourceHeader, standing

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]
FIRST, SECOND = ("posts", 0), ("posts", 1)


def record(sending: Sending, *offsets: int, partition: int = 0) -> None:
    """Record a batch that Kafka has stored at these offsets. Each row has its offset as its id and as its value."""
    sending.record(offsets, [(OutboxEvent(topic="posts", value=b"%d" % offset), partition, offset) for offset in offsets])


def stored(*names: str, partition: table.Partition = FIRST) -> list[Any]:
    """Return these columns of a partition's position."""
    return [getattr(table.positions()[partition], name) for name in names]


def test_the_header_names_the_service_the_database_and_the_row() -> None:
    ((name, value),) = Sending().headers(OutboxEvent(id=17))
    assert (name, SourceHeader.of([(name, value.encode())])) == ("outbox", ("sample_service", standing().database.hex, 17))
    assert [SourceHeader.of([(name, other)]) for other in (None, value, b"\xff/a/17")] == [None] * 3
    assert standing().created_at is not None


def test_a_position_follows_the_last_record_and_a_stalled_relay_does_not_move_it_back() -> None:
    stalled = Sending()
    record(Sending(), 0, 1)
    record(Sending(), 2)
    record(Sending(), 0, partition=1)
    record(stalled, 1)
    record(stalled)
    assert (stored("sent", "digest"), stored("sent", partition=SECOND)) == ([3, table.digest(b"2")], [1])
    assert (standing().highest_sent, table.state(), table.describe(standing())) == (2, "not examined", None)
    assert table.digest(None) == "cae66941d9efbd404e4d88758ea67670", "stored digests are BLAKE2b of 16 bytes"
    table.note_examined(standing())
    assert table.state() == "agrees"


def test_an_offset_that_is_used_again_shows_that_the_log_has_lost_records() -> None:
    record(Sending(), 7)
    record(Sending(), 3, 4)
    assert (table.state(), stored("sent")) == ("older log", [5])
    expected = (
        "the log lacks its newest events (posts-0 had reached offset 8, and went on at 3). The service's worker is repairing it"
    )
    assert table.describe(before := standing()) == expected
    record(Sending(), 4, 5)
    assert (table.describe(standing()), standing().revision) == (expected, before.revision + 1)
    assert standing().noticed_at > before.noticed_at


def test_only_a_worse_fault_replaces_the_recorded_one_and_stale_updates_are_ignored() -> None:
    outdated = standing()
    # From mild to severe, the faults are CUT_LOG, OLDER_LOG, LOST_LOG and OLDER_DATABASE. So "b" is the one that stays.
    for fault, evidence in (
        (Fault.CUT_LOG, "a"),
        (Fault.OLDER_DATABASE, "b"),
        (Fault.OLDER_DATABASE, "c"),
        (Fault.OLDER_LOG, "d"),
        (Fault.LOST_LOG, "d"),
    ):
        table.notice(standing(), fault, evidence)
    table.notice(outdated, Fault.LOST_DATABASE, "e")
    table.move(outdated, FIRST, examined=4)
    table.clear(outdated)
    advice = "Check that the board has the right database and cluster. Run `board republish`, which deletes what only the log has"
    assert (table.describe(standing()), table.positions()) == (f"the database is older than the log (b). {advice}", {})
    for _ in range(2):
        table.clear(standing())
    # Two faults and one `clear` have raised the revision.
    assert (standing().fault, standing().evidence, standing().noticed_at, standing().revision) == ("", "", None, 3)


def test_an_offset_that_was_examined_and_is_used_again_shows_that_the_log_has_lost_records() -> None:
    record(Sending(), 1)
    table.move(standing(), FIRST, examined=9)
    record(Sending(), 5)
    assert (table.state(), stored("sent")) == ("older log", [6])


@pytest.mark.parametrize("is_restored", [False, True])
def test_repair_counts_no_row_id_as_sent_that_the_database_will_assign_again(is_restored: bool) -> None:
    row = OutboxEvent.objects.create(value=b"")
    Sending().record([row.id + 1000 * is_restored], [])
    highest = standing().highest_sent
    row.delete()
    table.start_over({}, {})
    assert standing().highest_sent < OutboxEvent.objects.create(value=b"").id
    assert is_restored or standing().highest_sent == highest


@pytest.mark.parametrize(("topic_id", "begin", "covered"), [("id", 6, 6), ("id", 5, 0), ("new id", 9, 0)])
def test_repair_remembers_the_last_republish_if_the_log_still_has_it(topic_id: str, begin: int, covered: int) -> None:
    table.move(standing(), FIRST, topic_id="id", covered=6)
    table.start_over({FIRST: topic_id}, {FIRST: begin})
    assert stored("covered") == [covered]


def test_repair_resets_the_positions_to_the_partitions_of_the_current_log() -> None:
    for partition in (0, 1):
        record(Sending(), 7, partition=partition)
    table.cover({FIRST: 6})
    table.cover({FIRST: 5})
    assert stored("covered") == [6]
    # The repaired log has one partition, with a new topic id, and the repair begins at offset 2.
    present = table.start_over({FIRST: "new id"}, {FIRST: 2})
    assert (list(table.positions()), stored("topic_id", "sent", "digest", "examined", "covered")) == (
        [FIRST],
        ["new id", 0, "", 2, 0],
    )
    assert standing().revision == 1
    table.move(present, FIRST, examined=4)
    assert stored("examined") == [4]
