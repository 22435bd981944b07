"""Concurrent writes from threads keep counts correct, versions without gaps, and an article's events in version order.

An event's subject is its article's id. An article's content and its likes are separate aggregates, each with its own version
counter.
"""

import contextlib
from collections import defaultdict
from collections.abc import Callable

import pytest
from article import services
from article.models import Article, Like
from at_once import at_once
from django.db import close_old_connections
from servicekit.envelope import Envelope
from servicekit.rest.identity import Caller
from servicekit.rest.problems import NotFound
from servicekit.testing import published

WRITER = Caller(9, "writer")
pytestmark = pytest.mark.usefixtures("database")


def make() -> Article:
    return services.article_create(board_id=1, title="t", content="c", by=WRITER)


def versions(events: list[Envelope]) -> dict[tuple[str, str], list[int]]:
    """Return the events' versions for each article and aggregate, in the order of the outbox."""
    found: dict[tuple[str, str], list[int]] = defaultdict(list)
    for event in events:
        found[event.subject, event.aggregate].append(event.aggregateversion)
    return found


def test_concurrent_likes_of_one_user_count_once() -> None:
    article = make()
    at_once([lambda: services.like_set(article_id=article.id, user_id=7, liked=True)] * 8)
    found = Article.objects.get()
    assert (found.like_count, found.like_version, Like.objects.count()) == (1, 1, 1)
    assert [event.type for event in published()] == ["article.created", "article.liked"]


@pytest.mark.full
def test_concurrent_likes_of_many_users_all_count() -> None:
    article = make()

    def like(user_id: int) -> Callable[[], object]:
        return lambda: [
            services.like_set(article_id=article.id, user_id=user_id * 10 + number, liked=True) for number in range(5)
        ]

    at_once([like(user_id) for user_id in range(1, 9)])
    found = Article.objects.get()
    assert (found.like_count, found.like_version, Like.objects.count()) == (40, 40, 40)
    likes = published()[1:]
    assert [event.data["like_count"] for event in likes] == list(range(1, 41))
    assert [event.aggregateversion for event in likes] == list(range(1, 41))


@pytest.mark.full
def test_concurrent_likes_edits_and_unlikes_get_consecutive_versions() -> None:
    articles = [make() for _ in range(3)]

    def work(user_id: int) -> Callable[[], object]:
        def all_of_it() -> None:
            for turn in range(4):
                for article in articles:
                    services.like_set(article_id=article.id, user_id=user_id, liked=turn % 2 == 0)
                    services.article_update(article_id=article.id, by=WRITER, title=f"{user_id} {turn}")
                close_old_connections()

        return all_of_it

    at_once([work(user_id) for user_id in range(1, 7)])
    for found in Article.objects.all():
        # 6 users times 4 turns; the content starts at version 1.
        assert (found.like_count, found.like_version, found.version) == (0, 24, 25)
        assert found.likes.count() == 0
    for article in articles:
        times = [event.time for event in published() if event.subject == str(article.id)]
        assert times == sorted(times)
    for (_, aggregate), numbers in versions(published()).items():
        assert numbers == list(range(1, 26 if aggregate == "article" else 25))


def test_like_that_races_with_a_deletion_never_follows_it() -> None:
    """Whichever transaction wins, no like follows the deletion."""
    articles = [make() for _ in range(6)]

    def like(article: Article) -> Callable[[], object]:
        def ask() -> None:
            with contextlib.suppress(NotFound):
                services.like_set(article_id=article.id, user_id=7, liked=True)

        return ask

    at_once(
        [like(article) for article in articles]
        + [lambda a=article: services.article_delete(article_id=a.id, by=WRITER) for article in articles]
    )
    assert (Article.objects.count(), Like.objects.count()) == (0, 0)
    for article in articles:
        types = [event.type for event in published() if event.subject == str(article.id)]
        assert types in (
            ["article.created", "article.deleted"],
            ["article.created", "article.liked", "article.deleted"],
        )


def test_only_one_of_several_concurrent_deletions_succeeds() -> None:
    article = make()
    outcomes: list[str] = []

    def delete() -> None:
        try:
            services.article_delete(article_id=article.id, by=WRITER)
            outcomes.append("deleted")
        except NotFound:
            outcomes.append("not found")

    at_once([delete] * 5)
    assert sorted(outcomes) == ["deleted"] + ["not found"] * 4
    assert [event.type for event in published()] == ["article.created", "article.deleted"]
