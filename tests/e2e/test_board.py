"""End-to-end tests of a post's path: written over HTTP, published as an event, and shown by the projections.

To prove that data comes from a projection, a test stops the origins (the article and comment services, which own the data) and
requires the header `X-Source: projection`.

The fixture `board` is the whole running application. `post`, `comment` and `like` write as test users, and `page` returns HTML.
read-view and popular are services that build projections (read models) from the events. A post is an "article" in the API. Korean
titles are arbitrary sample text.
"""

import json
import re
import secrets
import uuid
from collections.abc import Callable
from contextlib import closing
from typing import Any

import log_guard
import pytest
import requests
from board_cli.running.clients.groups import group_positions, wait_for_groups
from board_cli.services import GROUPS
from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC, PARTITIONS, USER_TOPIC
from board_topics import READERS_OF_USERS
from confluent_kafka import Consumer, Producer, TopicPartition
from running_board import RunningBoard
from servicekit.consuming.dead_letters import dead_letter_topic
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = pytest.mark.ci

# The topics about articles, which all consumer groups read.
TOPICS = (ARTICLE_TOPIC, COMMENT_TOPIC)
# The fields of an article other than its counts. They are the same in every service.
CONTENT = ("id", "board_id", "title", "content", "writer_id", "created_at", "modified_at", "version")


def shown(board: RunningBoard, article_id: str, condition: Callable[[dict[str, Any]], bool]) -> dict[str, Any]:
    """The article as read-view's projection shows it, as soon as the condition holds."""
    found: list[dict[str, Any]] = []

    def look() -> bool:
        answer = board.call("read-view", "GET", f"articles/{article_id}")
        # Without an age, no event has been processed yet, and the data was fetched from the origin.
        age_ms = answer.headers.get("X-Projection-Age-Ms")
        if answer.ok and answer.headers["X-Source"] == "projection" and age_ms is not None and condition(answer.json()):
            assert int(age_ms) >= 0
            assert answer.headers["X-Version"] == str(answer.json()["version"])
            found.append(answer.json())
        return bool(found)

    wait_until(look, f"article {article_id} in the projection")
    return found[0]


def gone(board: RunningBoard, article_id: str) -> bool:
    """Whether the projection itself says that there is no such article."""
    answer = board.call("read-view", "GET", f"articles/{article_id}")
    return answer.status_code == 410 and answer.headers["X-Source"] == "projection"


def wait_until_no_group_lags(board: RunningBoard) -> None:
    assert wait_for_groups(board.bootstrap_servers, GROUPS, TIMEOUT_SECONDS) == []


def records(board: RunningBoard, topic: str) -> list[tuple[bytes | None, bytes | None, dict[str, bytes]]]:
    """(key, value, headers) of every record of a topic."""
    consumer = Consumer({"bootstrap.servers": board.bootstrap_servers, "group.id": "e2e-reader", "enable.auto.commit": False})
    found = []
    try:
        for number in range(PARTITIONS):
            begin, end = consumer.get_watermark_offsets(TopicPartition(topic, number), timeout=30)
            consumer.assign([TopicPartition(topic, number, begin)])
            for _ in range(end - begin):
                message = consumer.poll(30)
                assert message is not None and message.error() is None, f"{topic}-{number} is not readable to its end"
                found.append((message.key(), message.value(), dict(message.headers() or [])))
    finally:
        consumer.close()
    return found


def ever_written(board: RunningBoard, topic: str) -> int:
    """The number of records of a topic, including those that an earlier test has cut off its beginning."""
    with closing(Consumer({"bootstrap.servers": board.bootstrap_servers, "group.id": "e2e-reader"})) as consumer:
        return sum(consumer.get_watermark_offsets(TopicPartition(topic, number), timeout=30)[1] for number in range(PARTITIONS))


def published(board: RunningBoard, topic: str, article_id: str, count: int) -> list[dict[str, Any]]:
    """Wait until the topic has `count` events of the article, and return them. That read-view shows the article is no proof,
    because it can also fetch it from the origin."""
    found: list[bytes | None] = []

    def look() -> bool:
        found[:] = [value for key, value, _ in records(board, topic) if key == article_id.encode()]
        return len(found) >= count

    wait_until(look, f"{count} events of article {article_id} in {topic}")
    return [json.loads(value or b"{}") for value in found]


def send(browser: requests.Session, url: str, **fields: str) -> str:
    """Fill in and send the form of a page, and return the URL that it redirects to."""
    token = re.search(r'name="csrfmiddlewaretoken" value="(\w+)"', browser.get(url, timeout=30).text)
    assert token is not None, f"there is no form at {url}"
    answer = browser.post(url, {"csrfmiddlewaretoken": token[1], **fields}, timeout=30, allow_redirects=False)
    assert answer.status_code == 303, f"{url}: {answer.status_code}"
    return answer.headers["Location"]


@pytest.mark.quick
def test_post_written_on_a_page_is_listed_with_its_event(board: RunningBoard) -> None:
    web, title = board.urls["web"], f"페이지에서 쓴 글 {secrets.token_hex(5)}"
    with requests.Session() as browser:
        send(browser, f"{web}/signup", name=f"e2e{secrets.token_hex(5)}", password=secrets.token_urlsafe(12))
        post_path = send(browser, f"{web}/b/free/new", board="free", title=title, content="본문")

    def event() -> Any:
        listed = board.made("read-view", "GET", "articles", board_id="1")["items"]
        return next((article["event"] for article in listed if post_path == f"/a/{article['id']}"), None)

    wait_until(lambda: event() is not None, "the post in the list, with its event")
    # Guests see what the events made.
    assert title in board.page("/b/free")
    # The post's page names the topic, partition and offset of its event.
    assert re.findall("<dd>(.*?)</dd>", board.page(post_path)) == [
        ARTICLE_TOPIC,
        str(event()["partition"]),
        str(event()["offset"]),
    ]


def test_read_view_shows_a_post_while_its_origin_is_stopped(board: RunningBoard) -> None:
    posted = board.post("왜 아웃박스인가")
    with board.origins_stopped():
        view = shown(board, posted["id"], lambda view: True)
    assert {name: posted[name] for name in CONTENT}.items() <= view.items()
    assert view["comment_count"] == 0


def test_updates_and_counts_are_shown_by_the_projection(board: RunningBoard) -> None:
    article_id = board.post()["id"]
    updated = board.made("article", "PATCH", f"articles/{article_id}", {"title": "고친 제목"})
    for user in (1, 2, 3):
        board.like(article_id, user)
    board.like(article_id, 2)  # a repeated like counts once
    board.like(article_id, 3, "DELETE")
    comments = [board.comment(article_id) for _ in range(3)]
    board.comment(article_id, parent_id=comments[0]["id"])
    board.made("comment", "DELETE", f"comments/{comments[1]['id']}")
    with board.origins_stopped():
        view = shown(board, article_id, lambda view: (view["version"], view["like_count"], view["comment_count"]) == (2, 2, 3))
    assert {name: updated[name] for name in CONTENT}.items() <= view.items()
    # The origins report the same counts.
    assert board.made("article", "GET", f"articles/{article_id}/likes")["like_count"] == 2
    assert board.made("comment", "GET", f"articles/{article_id}/comment-count")["comment_count"] == 3


def test_a_deleted_article_is_gone_and_stays_gone(board: RunningBoard) -> None:
    article_id = board.post()["id"]
    shown(board, article_id, lambda view: True)
    board.made("article", "DELETE", f"articles/{article_id}")
    with board.origins_stopped():
        wait_until(lambda: gone(board, article_id), "the article gone from the projection")
    late = board.call("comment", "POST", "comments", {"article_id": article_id, "content": "late"})
    assert late.status_code == board.call("comment", "GET", "comments", article_id=article_id).status_code == 410
    wait_until_no_group_lags(board)
    assert gone(board, article_id)


def test_projection_lists_a_boards_posts_page_by_page(board: RunningBoard) -> None:
    board_id = board.new_board()
    ids = [board.post(f"글 {number}", board_id)["id"] for number in range(5)]
    board.made("article", "DELETE", f"articles/{ids.pop(2)}")
    expected = ids[::-1]
    with board.origins_stopped():

        def listed() -> bool:
            answer = board.call("read-view", "GET", "articles", board_id=board_id)
            return (
                answer.ok
                and answer.headers["X-Source"] == "projection"
                and [item["id"] for item in answer.json()["items"]] == expected
            )

        wait_until(listed, "the list of the board")
        first = board.made("read-view", "GET", "articles", board_id=board_id, page_size=3)
        second = board.made("read-view", "GET", "articles", board_id=board_id, page_size=3, cursor=first["next_cursor"])
        assert [item["id"] for item in first["items"] + second["items"]] == expected
        assert second["next_cursor"] is None


@pytest.mark.full
def test_popular_list_ranks_posts_by_likes_and_drops_deleted_ones(board: RunningBoard) -> None:
    articles = [board.post(f"인기글 {number}")["id"] for number in range(3)]
    for article_id, likes in zip(articles, (12, 14, 16), strict=True):
        for user in range(likes):
            board.like(article_id, user + 2)  # Number 1 is the author, who earns no points.
    board.like(articles[0], 1)
    for commenter in (1, 2, 2):
        board.made("comment", "POST", "comments", {"article_id": articles[0], "content": "댓글"}, by=commenter)
    board.like(articles[1], 2, "DELETE")
    board.made("article", "DELETE", f"articles/{articles[2]}")
    # Each row is (id, score, likes, comments). A like scores 3 points, and a comment 2.
    expected = [(articles[1], 39, 13, 0), (articles[0], 38, 12, 1)]

    def ranked() -> bool:
        items = board.made("popular", "GET", "popular")["items"]
        found = [(item["article_id"], item["score"], item["like_count"], item["comment_count"]) for item in items]
        return [item for item in found if item[0] in articles] == expected

    with board.origins_stopped():
        wait_until(ranked, "the popular list")


def test_the_correlation_id_travels_from_the_request_to_the_event(board: RunningBoard) -> None:
    correlation_id = f"e2e-{uuid.uuid4()}"
    answer = board.call(
        "article",
        "POST",
        "articles",
        {"board_id": "1", "title": "title", "content": ""},
        headers={"X-Correlation-Id": correlation_id},
    )
    assert answer.status_code == 201
    assert answer.headers["X-Correlation-Id"] == correlation_id
    article_id = answer.json()["id"]
    values = published(board, ARTICLE_TOPIC, article_id, 1)
    assert [(value["type"], value["correlationid"], value["subject"]) for value in values] == [
        ("article.created", correlation_id, article_id)
    ]


@pytest.mark.quick
def test_every_consumer_group_reaches_the_end_of_its_topics(board: RunningBoard) -> None:
    article_id = board.post()["id"]
    board.comment(article_id)
    for topic in TOPICS:
        published(board, topic, article_id, 1)
    wait_until_no_group_lags(board)
    rows = [row for row in group_positions(board.bootstrap_servers) if row.group in GROUPS]
    reads = {group: (*TOPICS, USER_TOPIC) if group in READERS_OF_USERS else TOPICS for group in GROUPS}
    assert {(row.group, row.topic, row.partition) for row in rows} == {
        (group, topic, number) for group, topics in reads.items() for topic in topics for number in range(PARTITIONS)
    }
    assert all(row.lag == 0 and row.member for row in rows)
    # Each group has committed every record.
    for topic in TOPICS:
        count = ever_written(board, topic)
        committed = {
            group: sum(row.committed or 0 for row in rows if (row.group, row.topic) == (group, topic)) for group in GROUPS
        }
        assert committed == dict.fromkeys(GROUPS, count)


def test_events_of_one_article_are_in_one_partition_in_their_order(board: RunningBoard) -> None:
    article_id = board.post()["id"]
    for number in range(5):
        board.made("article", "PATCH", f"articles/{article_id}", {"title": f"title {number}"})
        board.comment(article_id)
    for topic, versions in ((ARTICLE_TOPIC, 6), (COMMENT_TOPIC, 5)):
        values = published(board, topic, article_id, versions)
        assert [value["aggregateversion"] for value in values] == list(range(1, versions + 1))


def test_invalid_event_becomes_a_dead_letter_and_consumers_continue(board: RunningBoard) -> None:
    """Produces a known event type with an invalid body, and an unknown type. Only the first is a dead letter."""
    log_guard.expect("*-worker", "dead letter from comment-topic-.*source: a text is needed")
    article_id = board.post()["id"]
    mark = f"e2e-{uuid.uuid4()}"
    envelope = {"specversion": "1.0", "id": mark, "subject": article_id, "data": {}}
    producer = Producer({"bootstrap.servers": board.bootstrap_servers})
    for event_type in ("comment.created", "comment.pinned"):
        value = json.dumps({**envelope, "type": event_type})
        producer.produce(COMMENT_TOPIC, key=article_id, value=value)
    assert producer.flush(30) == 0
    board.comment(article_id)
    shown(board, article_id, lambda view: view["comment_count"] == 1)
    wait_until_no_group_lags(board)
    for group in GROUPS:
        letters = [
            record for record in records(board, dead_letter_topic(COMMENT_TOPIC, group)) if mark in (record[1] or b"").decode()
        ]
        assert [json.loads(value or b"{}")["type"] for _, value, _ in letters] == ["comment.created"]
        key, _, headers = letters[0]
        assert (key, headers["dlt.group"], headers["dlt.topic"]) == (article_id.encode(), group.encode(), COMMENT_TOPIC.encode())
        assert headers["dlt.reason"]


def test_refused_writes_leave_no_event(board: RunningBoard) -> None:
    headers = {"X-Correlation-Id": f"e2e-{uuid.uuid4()}"}
    bad = {"board_id": "1", "title": "", "content": ""}
    answers = [
        board.call("article", "POST", "articles", bad, headers=headers),
        board.call("article", "PATCH", "articles/1", {"title": "title"}, headers=headers),
        board.call("article", "DELETE", "articles/1", headers=headers),
        board.call("comment", "DELETE", "comments/1", headers=headers),
    ]
    assert [answer.status_code for answer in answers] == [400, 404, 404, 404]
    # Once a later write is in the log, an event of the rejected ones would be there too.
    article_id = board.post(headers=headers)["id"]
    board.comment(article_id)
    for topic in TOPICS:
        published(board, topic, article_id, 1)
    values = [value or b"" for topic in TOPICS for _, value, _ in records(board, topic)]
    assert sum(headers["X-Correlation-Id"].encode() in value for value in values) == 1


def test_every_service_is_alive_and_ready(board: RunningBoard) -> None:
    for url in board.urls.values():
        for path in ("livez", "readyz"):
            assert requests.get(f"{url}/{path}", timeout=30).ok, f"{url}/{path}"
