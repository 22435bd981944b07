"""The write functions save rows and their outbox event in one transaction: both or neither.

An article's content and its likes are separate aggregates, each with its own version.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest
from article import services
from article.models import Article, Board, Like
from django.core.exceptions import PermissionDenied
from servicekit.envelope import Envelope
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.publishing import unit_of_work
from servicekit.rest.identity import Caller
from servicekit.rest.problems import FieldConflict, NotFound
from servicekit.runtime import crash_points
from servicekit.testing import published

WRITER = Caller(9, "writer")
pytestmark = pytest.mark.usefixtures("database")


def make(title: str = "제목") -> Article:
    return services.article_create(board_id=1, title=title, content="본문", by=WRITER)


def type_aggregate_and_version(event: Envelope) -> tuple[str, str, int]:
    return event.type, event.aggregate, event.aggregateversion


def test_each_change_of_an_article_publishes_one_event_with_its_version() -> None:
    article = make()
    services.like_set(article_id=article.id, user_id=7, liked=True)
    services.article_update(article_id=article.id, by=WRITER, title="새 제목")
    services.like_set(article_id=article.id, user_id=7, liked=False)
    services.article_delete(article_id=article.id, by=WRITER)
    events = published()
    assert [type_aggregate_and_version(event) for event in events] == [
        ("article.created", "article", 1),
        ("article.liked", "article-likes", 1),
        ("article.updated", "article", 2),
        ("article.unliked", "article-likes", 2),
        ("article.deleted", "article", 3),
    ]
    assert {event.subject for event in events} == {str(article.id)}
    assert set(OutboxEvent.objects.values_list("topic", flat=True)) == {"article-topic"}


def test_deleted_article_accepts_no_changes_and_its_id_is_not_reused() -> None:
    """The deletion stays the article's last event, so no later event can bring it back in a consumer."""
    article = make()
    services.like_set(article_id=article.id, user_id=7, liked=True)
    services.article_delete(article_id=article.id, by=WRITER)
    for function in (
        lambda: services.like_set(article_id=article.id, user_id=8, liked=True),
        lambda: services.article_update(article_id=article.id, by=WRITER, title="t"),
        lambda: services.article_delete(article_id=article.id, by=WRITER),
    ):
        with pytest.raises(NotFound):
            function()
    assert published()[-1].type == "article.deleted"
    assert make().id > article.id


def test_repeated_like_or_needless_unlike_publishes_no_event() -> None:
    article = make()
    for _ in range(3):
        services.like_set(article_id=article.id, user_id=7, liked=True)
    services.like_set(article_id=article.id, user_id=8, liked=False)
    assert [event.type for event in published()] == ["article.created", "article.liked"]


def test_like_does_not_overwrite_an_earlier_edit() -> None:
    article = make()
    services.article_update(article_id=article.id, by=WRITER, title="neu", content="neu")
    services.like_set(article_id=article.id, user_id=7, liked=True)
    found = Article.objects.get()
    assert (found.title, found.content, found.version, found.like_count) == ("neu", "neu", 2, 1)


def test_event_time_equals_the_rows_timestamp() -> None:
    article = make()
    changed = services.article_update(article_id=article.id, by=WRITER, title="t")
    created, updated = published()
    assert created.time == article.created_at
    assert updated.time == changed.modified_at


@pytest.mark.parametrize(
    "change",
    [
        lambda article: make(),
        lambda article: services.article_update(article_id=article.id, by=WRITER, title="t", content="c"),
        lambda article: services.article_delete(article_id=article.id, by=WRITER),
        lambda article: services.like_set(article_id=article.id, user_id=7, liked=False),
        lambda article: services.like_set(article_id=article.id, user_id=8, liked=True),
    ],
    ids=["create", "update", "delete", "unlike", "like"],
)
def test_rollback_discards_both_the_rows_and_the_event(
    change: Callable[[Article], None], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The crash point (a hook for tests) before the commit raises an error, after everything has been written."""
    article = make()
    services.like_set(article_id=article.id, user_id=7, liked=True)
    before = all_rows()

    def fail(name: str) -> None:
        assert name == "service.before-commit"
        assert all_rows() != before
        raise ZeroDivisionError

    monkeypatch.setattr(crash_points, "reach", fail)
    with pytest.raises(ZeroDivisionError):
        change(article)
    assert all_rows() == before


def all_rows() -> list[object]:
    return [
        list(Article.objects.order_by("id").values()),
        list(Like.objects.order_by("id").values()),
        list(OutboxEvent.objects.order_by("id").values_list("id", "key")),
    ]


def test_no_article_is_created_when_the_id_generator_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    from servicekit.ids.generator import ClockWentBack

    def fail() -> int:
        raise ClockWentBack("the clock went back by 40 ms")

    monkeypatch.setattr(services, "next_id", fail)
    with pytest.raises(ClockWentBack):
        make()
    assert Article.objects.count() == 0


def change_board_during_the_wait(monkeypatch: pytest.MonkeyPatch, **changes: object) -> None:
    """Let staff change board 1 just before a writer's transaction begins, as they can while it waits for the write lock."""

    @contextmanager
    def overtaken() -> Iterator[None]:
        Board.objects.filter(id=1).update(**changes)
        with unit_of_work():
            yield

    monkeypatch.setattr(services, "unit_of_work", overtaken)


@pytest.mark.parametrize(
    ("changes", "refusal"), [({"staff_only": True}, PermissionDenied), ({"reading": "staff"}, FieldConflict)]
)
def test_a_board_that_has_just_closed_takes_a_retry_but_no_new_article(
    monkeypatch: pytest.MonkeyPatch, changes: dict[str, object], refusal: type[Exception]
) -> None:
    first = services.article_create(board_id=1, title="제목", content="본문", by=WRITER, request_key="key")
    change_board_during_the_wait(monkeypatch, **changes)
    with pytest.raises(refusal):
        make()
    assert services.article_create(board_id=1, title="제목", content="본문", by=WRITER, request_key="key") == first
    assert Article.objects.count() == 1


def test_the_event_names_the_audience_that_the_board_has_just_got(monkeypatch: pytest.MonkeyPatch) -> None:
    change_board_during_the_wait(monkeypatch, reading="members")
    make()
    assert [event.data["reading"] for event in published()] == ["members"]
