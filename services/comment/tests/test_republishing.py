"""A republish writes the current comments and counts to Kafka again. The article service's tests cover the general mechanism.

The fixture `stores` has a real database and broker. `stores.send()` sends the outbox, `stores.events()` reads the log (the
topic), and `stores.cut_log(result.begins)` deletes all records before a republish. `stores.fault()` returns the mismatch between
database and log that the service detects, and `stores.lacks()` why consumers could not be rebuilt from the log. A routine
republish is one without a fault. In a result, `raised` counts the rows that got a higher version than the log's, and `deleted`
the comments that only the log had.
"""

from contextlib import closing

import pytest
from comment import moderation, services
from comment.models import Thread
from losable_stores import Stores, stores  # noqa: F401 - the fixture
from servicekit.consuming.redundant import header_of
from servicekit.envelope import decode, format_time
from servicekit.rest.identity import Caller
from servicekit.upkeep.republishing import bulk, run
from servicekit.upkeep.republishing.examining import Examiner
from servicekit.upkeep.republishing.tables import configured_publisher

# ruff: noqa: F811 - the fixture
WRITER, STAFF = Caller(9, "writer"), Caller(1, "staff", is_staff=True)
pytestmark = pytest.mark.ci


def write(article_id: int, content: str, parent_id: int | None = None) -> int:
    return services.comment_create(article_id=article_id, parent_id=parent_id, content=content, writer_id=WRITER.id).id


@pytest.mark.full
def test_republish_after_a_database_restore_leaves_only_the_visible_comments_in_the_log(stores: Stores) -> None:
    edited, deleted, hidden = write(7, "as it was"), write(7, "a secret"), write(7, "a secret")
    reply = write(7, "a reply", deleted)
    services.comment_delete(comment_id=deleted, by=WRITER)
    moderation.comment_hide(comment_id=hidden, by=STAFF, hidden=True, reason="spam")
    rewritten = write(8, "first")
    stores.send()
    # The changes after this copy reach the log, and the restore then removes them from the database.
    copy = stores.copy_database()
    services.comment_update(comment_id=edited, content="lost", by=WRITER)
    services.comment_update(comment_id=rewritten, content="lost", by=WRITER)
    lost, alone = write(7, "lost"), write(9, "lost")
    stores.send()
    stores.restore_database(copy)
    # The same version and the same count as the lost edit.
    services.comment_update(comment_id=rewritten, content="kept", by=WRITER)
    assert stores.fault() == "older database"

    result = stores.republish()
    assert (result.deleted, stores.fault(), stores.lacks()) == (2, "", [])
    versions = {7: 9, 8: 3, 9: 2}  # By article id. Each is above the log's version, so that consumers apply it.
    assert dict(Thread.objects.values_list("article_id", "comment_version")) == versions
    found = [event for event in stores.events(result) if "comment_id" in event.data]
    texts = {edited: "as it was", reply: "a reply", rewritten: "kept"}
    assert {int(event.data["comment_id"]): event.data.get("content") for event in found} == texts | {lost: None, alone: None}
    assert {int(event.subject): event.aggregateversion for event in found} == versions

    # After a routine republish, the older log can go, and the rest has only the visible comments and the counts.
    again = stores.republish(routine=True)
    stores.cut_log(again.begins)
    assert (again.raised, again.deleted, stores.lacks()) == (0, 0, [])
    left = stores.events()
    assert {int(event.data["comment_id"]): event.data.get("content") for event in left if "comment_id" in event.data} == texts
    counted = {int(event.subject): event.data for event in left if event.type == "comment.counted"}
    assert {article_id: data["comment_count"] for article_id, data in counted.items()} == {7: 2, 8: 1, 9: 0}
    assert counted[7]["last_comment_at"] == format_time(Thread.objects.get(article_id=7).last_comment_at)
    assert counted[9]["last_comment_at"] is None


@pytest.mark.full
def test_republished_event_does_not_overtake_an_unsent_event_of_its_thread(
    stores: Stores, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A comment is edited just before its neighbour is republished with the thread's new version, and the relay is slow."""
    neighbour, edited = write(7, "stays"), write(7, "first")
    write(8, "elsewhere")
    # Consumers have read everything, so unchanged rows may bypass the outbox, as records with the header `redundant-from`.
    consumed = bulk.Consumed({partition: offsets.stop for partition, offsets in stores._read()[0].items()}, set())
    publish_batch = run._Run._publish_batch

    def edit_first(self, table, ids, sender):
        if ids == [neighbour]:
            services.comment_update(comment_id=edited, content="second", by=WRITER)
        written = publish_batch(self, table, ids, sender)
        stores.send()
        return written

    monkeypatch.setattr(bulk, "BATCH_ROWS", 1)
    monkeypatch.setattr(bulk, "LOCKED_SECONDS", 30)
    monkeypatch.setattr(run._Run, "_publish_batch", edit_first)
    stores.cut_log(run.republish(routine=True, consumed=consumed).begins)
    texts = [event.data["content"] for event in stores.events() if event.subject == "7" and "content" in event.data]
    # The edit's own event comes first, and then the two republished comments.
    assert texts == ["second", "stays", "second"]
    # Article 8 had no unsent event, so its events did bypass the outbox. Only the comment's event has a text.
    copies = [decode(message.value()) for _, message in stores._read()[1] if header_of(message)]
    assert [event.data.get("content") for event in copies if event.subject == "8"] == [None, "elsewhere"]


def test_a_closed_examiner_needs_a_consumer_only_when_the_log_has_changed(stores: Stores) -> None:
    write(7, "first")
    stores.send()
    with closing(Examiner(configured_publisher())) as examiner:
        assert examiner.examine()
        examiner.close()
        assert examiner.examine() and examiner._reader is None
        write(7, "second")
        stores.send()
        assert examiner.examine() and examiner._reader is not None
        assert sum(map(len, examiner.ranges.values())) == 2
