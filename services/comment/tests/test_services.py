"""The write functions save rows and their outbox event in one transaction: both or neither.

A deleted comment that has replies keeps an empty row until its last reply is deleted.
"""

from collections.abc import Callable

import pytest
from comment import services
from comment.models import Comment, Thread
from servicekit.outbox.models import OutboxEvent
from servicekit.rest.identity import Caller
from servicekit.rest.problems import BadInput, NotFound
from servicekit.runtime import crash_points
from servicekit.testing import published

WRITER = Caller(9, "writer")
pytestmark = pytest.mark.usefixtures("database")


def make(parent: Comment | None = None, article_id: int = 7) -> Comment:
    parent_id = parent.id if parent is not None else None
    return services.comment_create(article_id=article_id, parent_id=parent_id, content="내용", writer_id=WRITER.id)


def test_each_change_of_a_thread_publishes_one_event_with_its_count_and_version() -> None:
    a = make()
    b = make(a)
    services.comment_delete(comment_id=a.id, by=WRITER)
    services.comment_delete(comment_id=b.id, by=WRITER)
    events = published()
    assert [(event.type, event.data["comment_id"], event.data["comment_count"]) for event in events] == [
        ("comment.created", str(a.id), 1),
        ("comment.created", str(b.id), 2),
        ("comment.deleted", str(a.id), 1),
        ("comment.deleted", str(b.id), 0),
    ]
    assert [event.aggregateversion for event in events] == [event.data["comment_version"] for event in events] == [1, 2, 3, 4]
    assert {(event.subject, event.aggregate) for event in events} == {("7", "article-comments")}
    assert set(OutboxEvent.objects.values_list("topic", flat=True)) == {"comment-topic"}


def test_edit_publishes_one_event_and_keeps_the_comment_count() -> None:
    comment = make()
    services.comment_update(comment_id=comment.id, content="고침", by=WRITER)
    services.comment_update(comment_id=comment.id, content="고침", by=WRITER)  # sent twice
    _, event = published()
    comment.refresh_from_db()
    assert (event.type, event.data["content"], event.aggregateversion) == ("comment.updated", "고침", 2)
    assert (event.data["comment_count"], event.data["comment_version"]) == (1, 2)
    assert (comment.content, comment.modified_at) == ("고침", event.time)


def test_removing_a_deleted_parents_row_publishes_no_extra_event() -> None:
    a = make()
    b = make(a)
    services.comment_delete(comment_id=a.id, by=WRITER)
    before = len(published())
    services.comment_delete(comment_id=b.id, by=WRITER)
    assert len(published()) == before + 1
    assert Comment.objects.count() == 0


def test_each_article_has_versions_of_its_own() -> None:
    make(article_id=7)
    make(article_id=8)
    make(article_id=7)
    assert [(event.subject, event.aggregateversion) for event in published()] == [("7", 1), ("8", 1), ("7", 2)]


def test_thread_version_continues_after_the_last_comment_is_deleted() -> None:
    services.comment_delete(comment_id=make().id, by=WRITER)
    make()
    assert [event.aggregateversion for event in published()] == [1, 2, 3]
    assert published()[-1].data["comment_count"] == 1


def test_deleted_parent_keeps_its_content_in_neither_row_nor_event() -> None:
    a = make()
    make(a)
    services.comment_delete(comment_id=a.id, by=WRITER)
    assert Comment.objects.get(id=a.id).content == ""
    assert "content" not in published()[-1].data


def test_rejected_write_creates_no_thread_row() -> None:
    with pytest.raises(BadInput):
        services.comment_create(article_id=7, parent_id=5, content="c", writer_id=WRITER.id)
    with pytest.raises(NotFound):
        services.comment_delete(comment_id=5, by=WRITER)
    assert Thread.objects.count() == 0


@pytest.mark.parametrize(
    "change",
    [
        lambda parent, child: make(),
        lambda parent, child: make(article_id=8),
        lambda parent, child: make(child),
        lambda parent, child: services.comment_update(comment_id=parent.id, content="고침", by=WRITER),
        lambda parent, child: services.comment_delete(comment_id=parent.id, by=WRITER),
        lambda parent, child: services.comment_delete(comment_id=child.id, by=WRITER),
    ],
    ids=["create", "create in a new thread", "answer", "update", "delete a parent", "delete a child"],
)
def test_rollback_discards_both_the_rows_and_the_event(
    change: Callable[[Comment, Comment], object], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The crash point (a hook for tests) before the commit raises an error, after everything has been written."""
    parent = make()
    child = make(parent)
    before = all_rows()

    def fail(name: str) -> None:
        assert name == "service.before-commit"
        assert all_rows() != before
        raise ZeroDivisionError

    monkeypatch.setattr(crash_points, "reach", fail)
    with pytest.raises(ZeroDivisionError):
        change(parent, child)
    assert all_rows() == before


def all_rows() -> list[object]:
    return [
        list(Comment.objects.order_by("id").values()),
        list(Thread.objects.order_by("article_id").values()),
        list(OutboxEvent.objects.order_by("id").values_list("id", "key")),
    ]
