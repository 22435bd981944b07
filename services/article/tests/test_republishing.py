"""A republish writes the database's current state to Kafka again, to repair a lost or outdated database or log (the topic).

The fixture `stores` has a real database and broker, and can copy, restore or lose either. `stores.send()` sends the outbox to
Kafka, `stores.events()` reads the log, and `stores.cut_log(offsets)` deletes the records before these offsets. `stores.fault()`
returns the mismatch between database and log that the service detects ("" for none), and `stores.lacks()` the reasons why
consumers could not be rebuilt from this log.

A routine republish is one without a fault. It precedes a purge, which erases deleted texts by cutting off the older log. In a
republish's result, `begins` has the offsets at which it began, `raised` counts the rows that differed in the log and so got a
higher version, and `deleted` the articles that only the log had.

Given `consumed` (what the consumers have applied), a republish runs in bulk: events that only repeat the log bypass the outbox,
and get the header `redundant-from`, so that consumers can skip them.
"""

import json
import threading
from io import StringIO
from unittest.mock import Mock

import pytest
from article import events, moderation, services, writers
from article.models import Article, Tombstone
from article.upkeep.republishing import Articles
from confluent_kafka import KafkaError, KafkaException, Producer
from django.core.management import CommandError, call_command
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext
from losable_stores import Stores, stores  # noqa: F401 - the fixture
from repeats import either_database
from safe_cuts import safe_cuts
from servicekit.consuming.redundant import header_of
from servicekit.envelope import Envelope, decode
from servicekit.outbox import position_table
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.publishing import now, outbox_row
from servicekit.rest.identity import Caller
from servicekit.upkeep import dumps
from servicekit.upkeep.republishing import bulk, run
from servicekit.upkeep.republishing.run import RepublishFailed
from servicekit.upkeep.republishing.tables import Logged

# ruff: noqa: F811 - the fixture
WRITER, STAFF = Caller(9, "writer"), Caller(1, "staff", is_staff=True)
pytestmark = pytest.mark.ci


def write(title: str = "제목") -> int:
    return services.article_create(board_id=1, title=title, content="본문", by=WRITER).id


def edit(article_id: int, title: str) -> None:
    services.article_update(article_id=article_id, by=WRITER, title=title)


def like(article_id: int, *user_ids: int, liked: bool = True) -> None:
    for user_id in user_ids:
        services.like_set(article_id=article_id, user_id=user_id, liked=liked)


def consumer_state(found: list[Envelope]) -> dict[tuple[int, str], object]:
    """Return the state that a consumer derives from the events by keeping the highest version of each aggregate.

    The keys are (article id, aggregate). A value is the event's title, like count or lock state, or else its type.
    """
    newest: dict[tuple[int, str], Envelope] = {}
    for event in found:
        key = (int(event.subject), str(event.aggregate))
        if event.aggregate != "decision" and (key not in newest or event.aggregateversion > newest[key].aggregateversion):
            newest[key] = event
    fields = ("title", "like_count", "locked")
    return {key: next((event.data[name] for name in fields if name in event.data), event.type) for key, event in newest.items()}


@pytest.mark.full
def test_republish_after_a_database_restore_overrides_the_newer_events_in_the_log(stores: Stores) -> None:
    edited, hidden, revived, liked, same = (write(title) for title in ("edited", "hidden", "revived", "liked", "same"))
    like(liked, 1)
    # These events are unsent in the copy, and are sent again after the restore.
    copy = stores.copy_database()
    # The following changes reach the log, and the restore then removes them from the database.
    edit(edited, "lost")
    edit(hidden, "lost")
    edit(hidden, "lost again")
    like(liked, 2, 3)
    moderation.article_lock(article_id=liked, by=STAFF, locked=True, reason="lost")
    services.article_delete(article_id=revived, by=WRITER)
    lost = write("lost")
    assert stores.fault() == ""

    stores.restore_database(copy)
    edit(edited, "kept")
    moderation.article_hide(article_id=hidden, by=STAFF, hidden=True, reason="spam")
    assert stores.fault() == "older database"
    assert "the database is older than the log" in stores.lacks()[0]
    with pytest.raises(RepublishFailed, match=r"nothing was published: the database is older.*board republish"):
        stores.republish(routine=True)

    # The repair makes the database's state win: lost changes are overridden, and the lost article is published as deleted.
    result = stores.republish()
    assert (result.raised, result.deleted, stores.fault(), stores.lacks()) == (4, 1, "", [])
    assert consumer_state(stores.events()) == {
        (edited, "article"): "kept",
        (hidden, "article"): "article.hidden",
        (revived, "article"): "revived",
        (liked, "article"): "liked",
        (liked, "article-likes"): 1,
        (liked, "article-moderation"): False,
        (same, "article"): "same",
        (lost, "article"): "article.deleted",
    }
    assert dict(Article.objects.values_list("id", "version")) == {edited: 3, hidden: 4, revived: 3, liked: 1, same: 1}
    again = stores.republish(routine=True)
    assert (again.raised, again.deleted, again.events) == (0, 0, result.events)


@pytest.mark.full
@either_database
def test_routine_republish_changes_no_version_and_makes_the_older_log_unnecessary(stores: Stores) -> None:
    kept, hidden, deleted = write("kept"), write("a secret"), write("a secret")
    edit(kept, "edited")
    like(kept, 1, 2)
    like(kept, 2, liked=False)
    moderation.article_hide(article_id=hidden, by=STAFF, hidden=True, reason="spam")
    services.article_delete(article_id=deleted, by=WRITER)
    # As if an earlier release had deleted it.
    Tombstone.objects.all().delete()
    before, rows, outbox = (
        consumer_state(stores.events()),
        list(Article.objects.order_by("id").values()),
        OutboxEvent.objects.count(),
    )
    for _ in range(2):
        result = stores.republish(routine=True)
        stores.cut_log(result.begins)
        assert (result.raised, result.deleted, stores.fault()) == (0, 0, "")
        left = stores.events()
        assert consumer_state(left) == before
        assert all(event.republished == result.run and "secret" not in str(event.data) for event in left)
    assert list(Article.objects.order_by("id").values()) == rows
    assert OutboxEvent.objects.count() == outbox
    # The web service publishes on this topic as well, and has not republished.
    assert "begins at offset" in stores.lacks()[0]
    assert safe_cuts(stores.address, ["article-topic"]) == {}


@pytest.mark.full
@either_database
def test_the_like_count_survives_a_truncated_and_a_lost_log_as_one_event(stores: Stores) -> None:
    article_id = write()
    like(article_id, 1, 2, 3)
    like(article_id, 3, liked=False)
    like(article_id, 4, 5)

    def counts(result: run.Result) -> list[tuple[int, int]]:
        found = [event for event in stores.events(result) if event.aggregate == "article-likes"]
        return [(event.data["like_version"], event.data["like_count"]) for event in found]

    stores.cut_log(stores.republish(routine=True).begins)
    assert counts(stores.republish(routine=True)) == [(6, 4)]
    stores.lose_log()
    assert counts(stores.republish()) == [(6, 4)]


@pytest.mark.full
@either_database
def test_lost_log_is_detected_and_refilled(stores: Stores) -> None:
    kept, deleted = write("kept"), write()
    services.article_delete(article_id=deleted, by=WRITER)
    stores.send()
    stores.lose_log()
    later = write("later")
    assert stores.fault() == "lost log"
    assert len(stores.lacks()) == 3
    with pytest.raises(CommandError, match=r"the log was lost \(article-topic had the id .* worker is repairing it"):
        call_command("republish", "--check")
    with pytest.raises(CommandError, match="the log was lost"):
        call_command("purge", "before", "--check-log", "--began", now().isoformat())
    output = StringIO()
    with stores.relaying():
        call_command("republish", "--json", stdout=output)
    progress, *_, result = map(json.loads, output.getvalue().splitlines())
    assert (progress.keys(), result["events"], result["begins"]["article-topic"].keys()) == ({"done", "total"}, 3, set("012"))
    assert (stores.fault(), stores.lacks()) == ("", [])
    expected = {(kept, "article"): "kept", (later, "article"): "later", (deleted, "article"): "article.deleted"}
    assert consumer_state(stores.events()) == expected
    # A purge relies on this record of the repair, because the new log lacks the deletions that were not republished.
    assert stores.repaired() == {"lost log"}


@pytest.mark.full
@either_database
@pytest.mark.parametrize("then", ["nothing", "own events", "events of others"])
def test_log_restored_from_an_older_copy_is_detected_despite_later_writes(stores: Stores, then: str) -> None:
    article_id = write()
    copy = stores.copy_log()
    edit(article_id, "edited")
    stores.send()
    stores.restore_log(copy)
    if then == "own events":
        like(article_id, 1, 2)
    elif then == "events of others":
        producer = Producer({"bootstrap.servers": stores.address})
        for number in (0, 1, 2) * 2:
            producer.produce("article-topic", b"no event", partition=number)
        assert producer.flush(30) == 0
    assert stores.fault() == "older log"
    assert stores.republish().raised == 0
    assert (stores.fault(), stores.lacks()) == ("", [])


@pytest.mark.full
@either_database
def test_truncated_log_is_detected_and_an_interrupted_republish_does_not_clear_the_fault(stores: Stores) -> None:
    write()
    stores.send()
    stores.cut_log({("article-topic", number): -1 for number in range(3)})  # Offset -1 deletes all records.
    assert stores.fault() == "cut log"

    def kill(done: int, total: int) -> None:
        if OutboxEvent.objects.count() > 1:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        stores.republish(progress=kill)
    assert stores.fault() == "cut log"
    assert "the beginning of the log was deleted" in stores.lacks()[0]
    stores.republish()
    assert stores.fault() == ""
    assert not any("board/article" in lack for lack in stores.lacks())


@pytest.mark.full
@either_database
@pytest.mark.parametrize("release", ["this", "an earlier one"])
def test_republish_after_a_lost_database_requires_accept_loss(stores: Stores, release: str, settings) -> None:
    lost, publisher = write(), settings.REPUBLISH  # Without REPUBLISH, the service acts like an earlier release.
    settings.REPUBLISH = publisher if release == "this" else None
    stores.send()
    settings.REPUBLISH = publisher
    stores.restore_database(stores.new_database)
    assert (stores.fault(), stores.lacks()) == ("lost database", [])
    later = write("later")
    with pytest.raises(RepublishFailed, match=r"the database was lost.*from a backup.*--accept-loss"):
        stores.republish()
    with pytest.raises(dumps.BadDump, match="a backup would be incomplete"):
        next(dumps.dump())
    assert consumer_state(stores.events()) == {(lost, "article"): "제목", (later, "article"): "later"}
    assert stores.republish(accept_loss=True).deleted == 1
    assert stores.fault() == ""
    assert b"later" in b"".join(dumps.dump())
    assert consumer_state(stores.events()) == {(lost, "article"): "article.deleted", (later, "article"): "later"}


@pytest.mark.full
@either_database
def test_restarts_duplicates_and_foreign_records_are_not_reported_as_faults(stores: Stores) -> None:
    """The cases are a restart, events that were sent twice or not yet, an emptied outbox, and records of other producers."""
    article = Article.objects.get(id=write())
    stores.send()
    OutboxEvent.objects.update(sent_at=None)  # The events will be sent twice.
    stores.copy_log()  # This restarts the broker.
    OutboxEvent.objects.all().delete()
    producer = Producer({"bootstrap.servers": stores.address})
    # Foreign records: no value, no event, and an event with an impossible version, each with an unreadable header.
    article.version = 2**70
    for value in (None, b"[]", outbox_row(events.updated(article), now()).value):
        producer.produce("article-topic", value, str(article.id), headers=[(position_table.HEADER, b"\xff")])
    assert producer.flush(30) == 0
    like(article.id, 1)
    call_command("republish", "--check", stdout=StringIO())
    assert stores.fault() == ""
    assert stores.republish(routine=True).raised == 0


@either_database
def test_database_of_an_earlier_release_reports_no_fault_after_the_upgrade(stores: Stores, settings) -> None:
    publisher, settings.REPUBLISH = settings.REPUBLISH, None
    call_command("migrate", "servicekit_outbox", "0003", verbosity=0)
    try:
        write()
        stores.send()
    finally:
        call_command("migrate", verbosity=0)
    settings.REPUBLISH = publisher
    assert stores.fault() == ""


def consumed(stores: Stores, failed_id: int = 0) -> bulk.Consumed:
    """Describe consumers that have read the whole log, except that the events of `failed_id` have become dead letters."""
    ranges, found = stores._read()
    letters = {(*partition, message.offset()) for partition, message in found if message.key() == b"%d" % failed_id}
    return bulk.Consumed({partition: offsets.stop for partition, offsets in ranges.items()}, letters)


def redundant_ids(stores: Stores) -> set[int]:
    """Return the ids of the articles that have a record with the header `redundant-from`."""
    return {int(decode(message.value()).subject) for _, message in stores._read()[1] if header_of(message)}


@pytest.mark.full
def test_republish_of_one_partition_copies_only_its_rows_and_loses_nothing(stores: Stores) -> None:
    ids = [write(f"post {number}") for number in range(30)]
    like(ids[1], 1)
    services.article_delete(article_id=ids[0], by=WRITER)
    state, (ranges, found) = consumer_state(stores.events()), stores._read()
    partition_of = {int(message.key()): partition for partition, message in found}
    stale = partition_of[ids[0]]
    neighbours = {article_id for article_id in ids if partition_of[article_id] == stale}

    result = stores.republish(routine=True, consumed=consumed(stores), partitions=[stale])
    assert result.begins.keys() == {stale} and len(neighbours) < len(ids)
    assert {int(event.subject) for event in stores.events(result)} == neighbours
    stores.cut_log(result.begins)
    assert {partition for partition, offsets in stores._read()[0].items() if offsets != ranges[partition]} == {stale}
    assert (consumer_state(stores.events()), stores.fault()) == (state, "")


@pytest.mark.full
def test_only_events_that_consumers_have_applied_are_marked_redundant(stores: Stores, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bulk, "LOCKED_SECONDS", 30)
    same, failed, differing, unread = (write(title) for title in ("same", "failed", "differing", "unread"))
    like(same, 1)
    known = consumed(stores, failed)
    unlogged = write("unlogged")
    OutboxEvent.objects.filter(key=str(unlogged)).delete()
    Article.objects.filter(id=differing).update(title="changed by hand")
    edit(unread, "edited")
    stores.cut_log(stores.republish(routine=True, consumed=known).begins)
    assert redundant_ids(stores) == {same}
    titles = {(article.id, "article"): article.title for article in Article.objects.all()}
    assert (consumer_state(stores.events()), stores.fault()) == (titles | {(same, "article-likes"): 1}, "")


@pytest.mark.full
@either_database
@pytest.mark.parametrize("store", ["database", "log"])
def test_restoring_a_copy_from_before_a_bulk_republish_is_detected(stores: Stores, store: str) -> None:
    write()
    known, copy = consumed(stores), getattr(stores, f"copy_{store}")()
    stores.republish(routine=True, consumed=known)
    getattr(stores, f"restore_{store}")(copy)
    assert stores.fault() == f"older {store}"


@pytest.mark.full
@either_database
@pytest.mark.parametrize(
    "report", [(KafkaError(KafkaError._MSG_TIMED_OUT), None), (None, Mock(offset=lambda: None))], ids=["timeout", "no offset"]
)
def test_a_batch_that_kafka_refuses_goes_through_the_outbox(stores: Stores, monkeypatch: pytest.MonkeyPatch, report) -> None:
    class Refusing(Producer):
        """A producer that stores no bulk event."""

        def produce(self, *args, headers, on_delivery):
            if "redundant-from" in dict(headers):
                on_delivery(*report)
            else:
                super().produce(*args, headers=headers, on_delivery=on_delivery)

    monkeypatch.setattr(run, "make_producer", lambda: Refusing({"bootstrap.servers": stores.address}))
    kept = write("kept")
    result = stores.republish(routine=True, consumed=consumed(stores))
    assert (consumer_state(stores.events(result)), redundant_ids(stores)) == ({(kept, "article"): "kept"}, set())


@either_database
def test_a_bulk_run_needs_no_metadata_after_its_first_batch(stores: Stores, monkeypatch: pytest.MonkeyPatch) -> None:
    class FailingOver(Producer):
        """A producer whose metadata requests time out once it has sent a bulk event, as during a broker failover."""

        def produce(self, *args, headers, on_delivery):
            if "redundant-from" in dict(headers):
                self.list_topics = Mock(side_effect=KafkaException(KafkaError(KafkaError._TIMED_OUT)))
            super().produce(*args, headers=headers, on_delivery=on_delivery)

    monkeypatch.setattr(run, "make_producer", lambda: FailingOver({"bootstrap.servers": stores.address}))
    monkeypatch.setattr("servicekit.outbox.sending.partitioning.CACHE_SECONDS", 0)
    monkeypatch.setattr(bulk, "BATCH_ROWS", 1)
    ids = {write(), write()}
    stores.republish(routine=True, consumed=consumed(stores))
    assert redundant_ids(stores) == ids


@pytest.mark.full
@pytest.mark.parametrize("in_bulk", [False, True])
def test_writes_during_a_republish_keep_versions_ordered_and_the_state_complete(
    stores: Stores, in_bulk: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each key's versions never decrease, and the log after the mark has the whole state."""
    monkeypatch.setattr(run, "BATCH_ROWS", 2)
    monkeypatch.setattr(bulk, "BATCH_ROWS", 2)
    monkeypatch.setattr(bulk, "LOCKED_SECONDS", 30)
    ids, turns = [write() for _ in range(12)], threading.Semaphore(0)
    stores.send()

    # Each progress report of the republish releases one round of writes, so the two interleave.
    writes, known = 30, consumed(stores) if in_bulk else None

    def keep_writing() -> None:
        for number in range(1, writes + 1):
            turns.acquire()
            edit(ids[-(number % len(ids))], f"edit {number}")
            like(ids[number % len(ids)], number)
        connection.close()

    thread = threading.Thread(target=keep_writing)
    thread.start()
    try:
        result = stores.republish(routine=True, consumed=known, progress=lambda done, total: turns.release())
    finally:
        turns.release(writes)
        thread.join()
    stores.cut_log(result.begins)
    found = stores.events()
    assert result.raised == 0
    assert sum(event.republished is None for event in found) == 2 * writes
    for article in Article.objects.all():
        versions = [event.aggregateversion for event in found if (event.subject, event.aggregate) == (str(article.id), "article")]
        assert versions == sorted(versions)
        assert consumer_state(found)[article.id, "article"] == article.title
        assert consumer_state(found).get((article.id, "article-likes"), 0) == article.like_count


@either_database
def test_republish_without_a_running_relay_fails_with_a_clear_message(stores: Stores, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(run, "RELAY_SECONDS", 0.1)
    write()
    with pytest.raises(RepublishFailed, match="The worker of article must run"):
        run.republish()


@pytest.mark.full
@either_database
def test_accept_loss_is_not_required_when_the_log_is_lost_too(stores: Stores) -> None:
    """As when a backup that was made after the loss is restored."""
    write()
    stores.send()
    stores.restore_database(stores.new_database)
    assert stores.fault() == "lost database"
    stores.lose_log()
    assert stores.republish().deleted == 0
    assert stores.fault() == ""


@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
def test_articles_are_locked_in_the_same_order_as_by_the_removal_of_an_account(database) -> None:
    """Both lock rows by descending id, so they cannot deadlock. `restate` is the republish's read of a batch of rows."""
    write()
    with CaptureQueriesContext(connection) as queries, transaction.atomic():
        writers.articles_remove(writer_id=WRITER.id, by=WRITER, reason="")
        list(Articles().restate({0: Logged(Articles(), {})}))
    locks = [query["sql"] for query in queries if "FOR UPDATE" in query["sql"] and "ORDER BY" in query["sql"]]
    assert [sql.rpartition("ORDER BY ")[2].split()[1] for sql in locks] == ["DESC", "DESC"]
