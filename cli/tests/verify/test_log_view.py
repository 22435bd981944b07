"""Tests of `LogView`, the state and the popular lists that `board verify` computes from the event log by itself.

`popular(start, end, size)` lists (article id, score) for the articles created in that span. A like scores 3 and a viewer 1.
An event's `subject` is its article's id. Its count is a total, so only the highest `version` matters.
`Transacting` is a transactional producer.
"""

import json
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from board_cli.errors import CliError
from board_cli.running.startup.prepare import create_topics
from board_cli.services import TOPICS
from board_cli.upkeep.purging.reading import records
from board_cli.verify import log_view
from board_cli.verify.log_view import LogView, read_log
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient
from popular import scoring
from tinykraft.testing import BrokerThread
from transacting import Transacting

CREATED_AT = datetime(2026, 3, 1, tzinfo=UTC)
END = CREATED_AT + timedelta(days=1)
NEXT_DAY = "2026-03-02T15:00:00.000Z"


def event(kind: str, version: int, time: str = "2026-03-01T00:00:00.000Z", subject: str = "1", **data: Any) -> bytes:
    fields = {"type": kind, "time": time, "subject": subject, "aggregateversion": version, "data": data}
    return json.dumps(fields).encode()


def created(subject: str = "1", version: int = 1, kind: str = "article.created", time: str = "2026-03-01T00:00:00.000Z") -> bytes:
    return event(kind, version, time, subject, board_id="7", created_at="2026-03-01T00:00:00.000Z")


def likes(count: int, version: int, time: str = "2026-03-01T00:00:00.000Z", subject: str = "1") -> bytes:
    return event("article.liked", version, time, subject, like_count=count)


def comments(count: int, version: int, time: str = "2026-03-01T00:00:00.000Z", subject: str = "1") -> bytes:
    return event("comment.created", version, time, subject, comment_count=count)


def view_of(*values: bytes | None) -> LogView:
    view = LogView()
    for value in values:
        view.add(value)
    return view


def test_newest_version_wins_in_any_order_of_events() -> None:
    view = view_of(
        likes(2, 2), likes(1, 1), comments(4, 4), comments(3, 3), created(version=2, kind="article.updated"), created()
    )
    article = view.articles["1"]
    assert (article.version, article.likes.count, article.comments.count, article.board_id) == (2, 2, 4, "7")
    assert (view.events, view.unreadable) == (6, 0)


def test_a_span_has_the_articles_created_in_it_with_their_present_points() -> None:
    view = view_of(created(), likes(5, 5), likes(9, 9, NEXT_DAY))
    assert view.popular(CREATED_AT, END, 10) == [("1", 27)]
    assert view.popular(CREATED_AT - timedelta(days=1), CREATED_AT, 10) == []
    assert view.popular(CREATED_AT + timedelta(seconds=1), END, 10) == []


def test_popular_list_is_sorted_limited_and_without_deleted_articles() -> None:
    values = [created(str(number)) for number in range(1, 13)]
    values += [likes(number // 2, 1, subject=str(number)) for number in range(1, 13)]
    values.append(created("12", 2, "article.deleted"))
    # Pairs of articles have the same score, and the higher id comes first. Article 1 has no likes, and 12 is deleted.
    expected = [("11", 15), ("10", 15), ("9", 12), ("8", 12), ("7", 9), ("6", 9), ("5", 6), ("4", 6), ("3", 3), ("2", 3)]
    assert view_of(*values).popular(CREATED_AT, END, 10) == expected


def test_a_hidden_article_is_in_no_list_until_it_is_shown_again() -> None:
    values = [created(), likes(1, 1), created(version=2, kind="article.hidden")]
    assert view_of(*values).popular(CREATED_AT, END, 10) == []
    assert view_of(*values, created(version=3, kind="article.updated")).popular(CREATED_AT, END, 10) == [("1", 3)]


def test_unknown_event_types_are_skipped_and_malformed_events_counted() -> None:
    bad = [None, b"", b"{", b"[]", event("article.liked", 1), event("comment.created", 1, comment_count="many")]
    view = view_of(created(), event("article.pinned", 9), *bad)
    assert (view.events, view.unreadable) == (8, 6)
    assert view.articles["1"].version == 1
    assert view.articles["1"].likes.count == 0


@pytest.mark.ci
def test_the_topics_are_read_from_the_beginning_to_their_end() -> None:
    with BrokerThread() as broker:
        create_topics(broker.bootstrap_servers, lambda: None)
        assert read_log(broker.bootstrap_servers).events == 0
        producer = Producer({"bootstrap.servers": broker.bootstrap_servers})
        for number in range(300):
            producer.produce(TOPICS[number % 2], created(str(number)), key=str(number))
        assert producer.flush(30) == 0
        view = read_log(broker.bootstrap_servers)
        assert view.articles.keys() == {str(number) for number in range(300)}
        # Reading the log leaves no consumer group behind.
        groups = AdminClient({"bootstrap.servers": broker.bootstrap_servers}).list_consumer_groups().result()
        assert groups.valid == []


@pytest.mark.full
def test_reading_ends_at_a_trailing_transaction_marker() -> None:
    with BrokerThread({"transaction.state.log.num.partitions": "1"}) as broker:
        create_topics(broker.bootstrap_servers, lambda: None)
        Transacting(broker.bootstrap_servers).write(TOPICS[0], created("1")).commit().write(TOPICS[0], created("2")).abort()
        view = read_log(broker.bootstrap_servers)
        assert (view.events, view.articles.keys()) == (1, {"1"})
        assert [record.value() for record in records(broker.bootstrap_servers, {(TOPICS[0], 0): range(4)})] == [created("1")]


def test_unreachable_broker_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(log_view, "TIMEOUT_SECONDS", 0.5)
    with pytest.raises(CliError, match=r"the broker at 127.0.0.1:1 does not answer"):
        read_log("127.0.0.1:1")


def test_popular_list_follows_a_changed_formula(monkeypatch: pytest.MonkeyPatch) -> None:
    comment = event("comment.created", 1, subject="2", comment_count=1, comment_id="9", writer_id="ann")
    view = view_of(created("1"), likes(5, 1), created("2"), comment)
    assert view.popular(CREATED_AT, END, 10) == [("1", 15), ("2", 2)]
    monkeypatch.setattr(scoring, "score", lambda likes, comments, *others: comments / 2 - likes)
    assert view.popular(CREATED_AT, END, 10) == [("2", 0.5)]


def test_formula_that_fails_is_named_with_its_counts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(scoring, "score", lambda likes, comments, views, *others: likes / views)
    with pytest.raises(CliError, match=r"5 likes, 0 comments.* 0 views.*: division by zero; correct it in .*scoring\.py"):
        view_of(created(), likes(5, 1)).popular(CREATED_AT, END, 10)


@pytest.mark.parametrize("step", [1, -1])
def test_the_ranking_counts_people_other_than_the_author_on_any_day(step: int) -> None:
    values = [
        event("article.created", 1, board_id="7", created_at=CREATED_AT.isoformat(), writer_id="author"),
        event("article.likes-counted", 2, like_count=2, writer_id="author", liked_by_writer=True),
        event("article.liked", 3, NEXT_DAY, like_count=3, user_id="ann"),
        event("comment.deleted", 5, NEXT_DAY, comment_count=3, comment_id="4"),
    ]
    for number, writer in enumerate(("author", "ann", "ann", "spammer"), start=1):
        values.append(event("comment.created", number, comment_count=number, comment_id=str(number), writer_id=writer))
    view = view_of(*values[::step])
    assert view.popular(CREATED_AT, END, 10) == [("1", 2 * 3 + 2)]
    view.add(event("article.unliked", 4, NEXT_DAY, like_count=2, user_id="author"))
    assert view.popular(CREATED_AT, END, 10) == [("1", 2 * 3 + 2)]


@pytest.mark.parametrize(
    ("views", "points"),
    [
        ({"view_count": 24, "viewer_count": 0}, 0),
        ({"view_count": 24, "viewer_count": 5}, 5),
        ({"view_count": 24}, 2),
        ({"view_count": 1}, 1),
    ],
)
def test_the_ranking_counts_viewers_or_estimates_them(views: dict[str, int], points: int) -> None:
    view = view_of(created(), likes(2, 2), event("article.viewed", 2, **views), event("article.viewed", 1, view_count=1))
    assert view.popular(CREATED_AT, END, 10) == [("1", 2 * 3 + points)]


def test_an_emptied_article_is_in_no_list() -> None:
    emptied = event("article.updated", 2, board_id="7", created_at=CREATED_AT.isoformat(), is_emptied=True)
    view = view_of(emptied, created(), likes(1, 1))
    assert view.popular(CREATED_AT, END, 10) == []


def test_the_ranking_follows_an_added_count(monkeypatch: pytest.MonkeyPatch) -> None:
    prints = scoring.RankedCount("prints", ("article.printed",), "print_count", "print_version")
    monkeypatch.setattr(scoring, "COUNTS", (*scoring.COUNTS, prints))
    monkeypatch.setattr(scoring, "score", lambda *counts: 5 * counts[-1])
    view = view_of(
        created(),
        event("article.printed", 1, print_count=2, print_version=1),
        event("article.printed", 1, NEXT_DAY, print_count=30, print_version=2),
    )
    assert view.popular(CREATED_AT, END, 10) == [("1", 150)]
