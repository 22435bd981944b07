"""Concurrent writes from threads keep counts correct, versions without gaps, and a thread's events in version order.

`at_once` runs functions in parallel threads and waits for them.
"""

import contextlib
from collections.abc import Callable

import pytest
from at_once import at_once
from comment import services
from comment.models import Comment, Thread
from servicekit.rest.identity import Caller
from servicekit.rest.problems import BadInput, NotFound
from servicekit.testing import published

WRITER = Caller(9, "writer")
pytestmark = pytest.mark.usefixtures("database")


def make(parent_id: int | None = None, article_id: int = 7) -> Comment:
    return services.comment_create(article_id=article_id, parent_id=parent_id, content="c", writer_id=WRITER.id)


def test_concurrent_first_comments_share_one_thread_row() -> None:
    """All of the transactions try to create the article's `Thread` row."""
    at_once([make] * 8)
    thread = Thread.objects.get()
    assert (thread.comment_count, thread.comment_version, Comment.objects.count()) == (8, 8, 8)
    assert [event.data["comment_count"] for event in published()] == list(range(1, 9))


@pytest.mark.full
def test_concurrent_comments_and_deletions_get_consecutive_versions() -> None:
    def work(article_id: int) -> Callable[[], object]:
        def comment_reply_and_delete() -> None:
            for _ in range(5):
                made = make(article_id=article_id)
                make(made.id, article_id=article_id)
                services.comment_delete(comment_id=made.id, by=WRITER)

        return comment_reply_and_delete

    at_once([work(article_id) for article_id in (7, 7, 7, 8, 8, 8)])
    for article_id in (7, 8):
        thread = Thread.objects.get(article_id=article_id)
        # Three workers, five rounds each: a round makes three changes and leaves one comment.
        assert (thread.comment_count, thread.comment_version) == (15, 45)
        assert Comment.objects.filter(article_id=article_id, deleted=False).count() == 15
        events = [event for event in published() if event.subject == str(article_id)]
        assert [event.aggregateversion for event in events] == list(range(1, 46))
        times = [event.time for event in events]
        assert times == sorted(times)


def test_only_one_of_several_concurrent_deletions_succeeds() -> None:
    made, outcomes = make(), list[str]()

    def delete() -> None:
        try:
            services.comment_delete(comment_id=made.id, by=WRITER)
            outcomes.append("deleted")
        except NotFound:
            outcomes.append("not found")

    at_once([delete] * 6)
    assert sorted(outcomes) == ["deleted"] + ["not found"] * 5
    assert Thread.objects.get().comment_count == 0


def test_reply_that_races_with_its_parents_deletion_is_never_orphaned() -> None:
    """Whichever transaction wins, every reply keeps its parent, and the count is that of the undeleted comments."""
    parents = [make() for _ in range(6)]

    def replier(parent: Comment) -> Callable[[], object]:
        def reply() -> None:
            with contextlib.suppress(BadInput):
                make(parent.id)

        return reply

    deletions = [lambda parent=parent: services.comment_delete(comment_id=parent.id, by=WRITER) for parent in parents]
    at_once([*(replier(parent) for parent in parents), *deletions])
    living = list(Comment.objects.filter(deleted=False))
    assert Thread.objects.get().comment_count == len(living)
    assert Comment.objects.filter(deleted=True).count() == len(living)  # A deleted parent stays only for its reply.
    assert all(comment.parent is not None and comment.parent.deleted for comment in living)


def test_concurrent_deletion_of_the_last_replies_removes_their_deleted_parent() -> None:
    parent = make()
    children = [make(parent.id) for _ in range(6)]
    services.comment_delete(comment_id=parent.id, by=WRITER)
    at_once([lambda child=child: services.comment_delete(comment_id=child.id, by=WRITER) for child in children])
    assert Comment.objects.count() == 0
    assert Thread.objects.get().comment_count == 0
