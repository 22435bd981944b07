"""Kills a process of a running board at each registered crash point, and checks that no event is lost or applied twice.

The board's supervisor restarts the process. `./board verify` then compares the projections, the services' databases, the log and
the ledger of acknowledged writes. A test fails if its crash point was not reached.

A crash point is a named place in the code where a process kills itself if the point is armed. read-view's "origin" is the article
service, which owns the posts (articles).
"""

import json
import uuid
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import log_guard
import pytest
import requests
from board_cli.sample.ledger import Entry, Ledger
from board_cli.services import GROUPS
from board_events.topics import ARTICLE_TOPIC, PARTITIONS, TOPICS
from confluent_kafka import Consumer, Message, Producer, TopicPartition
from expected_outages import expect_service_outage
from running_board import EmbeddedBoard, embedded_board
from servicekit.consuming.dead_letters import dead_letter_topic
from servicekit.runtime.crash_points import CRASH_AT, CRASH_MARK, POINTS
from waiting import wait_until

# The two crashes that would repeat an event's effect if it were not deduplicated.
IN_CI_TIER = ("outbox.after-send-before-mark", "consumer.after-effect-before-commit")


class Author:
    """Writes to a board, and records acknowledged writes in the ledger that `./board verify` reads."""

    def __init__(self, board: EmbeddedBoard, ledger: Ledger) -> None:
        self.board = board
        self._ledger = ledger
        self.board_id = board.new_board()
        self.last_post = ""

    def post(self) -> str:
        article = self.board.post(board_id=self.board_id)
        self._ledger.add(Entry("create", article["id"], version=1))
        self.last_post = str(article["id"])
        return self.last_post

    def like(self, article_id: str, user_id: int) -> None:
        self.board.like(article_id, user_id)
        self._ledger.add(Entry("like", article_id, user_id=self.board.person(user_id)[0]))

    def comment(self, article_id: str) -> None:
        comment = self.board.comment(article_id)
        self._ledger.add(Entry("comment", article_id, comment_id=comment["id"]))

    def some_of_everything(self) -> str:
        article_id = self.post()
        for user_id in (1, 2):
            self.like(article_id, user_id)
        self.comment(article_id)
        return article_id


class CrashSwitch:
    """Arms a crash point through a file that the board's processes read. A process that crashes writes the point to `mark`."""

    def __init__(self, directory: Path) -> None:
        self._armed, self._mark = directory / "armed", directory / "mark"
        self.environment = {CRASH_AT: f"@{self._armed}", CRASH_MARK: str(self._mark)}

    def arm(self, point: str) -> None:
        self._mark.unlink(missing_ok=True)
        self._armed.write_text(point)

    def disarm(self) -> None:
        self._armed.unlink(missing_ok=True)

    def hit(self) -> str | None:
        return self._mark.read_text() if self._mark.exists() else None


@pytest.fixture(scope="module")
def crash_switch(tmp_path_factory: pytest.TempPathFactory) -> CrashSwitch:
    return CrashSwitch(tmp_path_factory.mktemp("charge"))


@pytest.fixture(scope="module")
def board(tmp_path_factory: pytest.TempPathFactory, crash_switch: CrashSwitch) -> Iterator[EmbeddedBoard]:
    with embedded_board(tmp_path_factory.mktemp("board"), environment=crash_switch.environment) as board:
        yield board


@pytest.fixture
def author(board: EmbeddedBoard) -> Iterator[Author]:
    """Yield an author who writes to a new message board (a list of articles) that no other test uses."""
    with closing(Ledger(board.layout.paths.ledger_directory / f"crash-{uuid.uuid4()}.jsonl")) as ledger:
        yield Author(board, ledger)


def unanswered(board: EmbeddedBoard, service: str, method: str, path: str, body: dict[str, Any] | None = None) -> None:
    """Send a request during which the service crashes."""
    with pytest.raises(requests.ConnectionError):
        board.call(service, method, path, body)


def post_unanswered(board: EmbeddedBoard, author: Author) -> None:
    body = {"board_id": author.board_id, "title": "unanswered", "content": ""}
    unanswered(board, "article", "POST", "articles", body)


def comment_unanswered(board: EmbeddedBoard, author: Author) -> None:
    body = {"article_id": author.last_post, "content": "unanswered"}
    unanswered(board, "comment", "POST", "comments", body)


def send_garbage(board: EmbeddedBoard, author: Author) -> None:
    """Produce an event of a known type with an invalid body, marked with the author's board."""
    producer = Producer({"bootstrap.servers": board.bootstrap_servers})
    value = json.dumps({"type": "article.created", "board": author.board_id})
    producer.produce(ARTICLE_TOPIC, key=b"1", value=value, partition=0)
    assert producer.flush(30) == 0


def read_what_only_the_origin_has(board: EmbeddedBoard, author: Author) -> None:
    """Read a post that the paused worker has not projected, so that read-view fetches it from the origin and crashes."""
    with board.stopped("read-view worker"):
        article_id = author.post()
        unanswered(board, "read-view", "GET", f"articles/{article_id}")

        def from_the_origin() -> bool:
            try:
                return board.call("read-view", "GET", f"articles/{article_id}").headers.get("X-Source") == "origin"
            except requests.ConnectionError:
                return False

        wait_until(from_the_origin, "the article from its origin, by the process that came after")


def post_once(board: EmbeddedBoard, author: Author) -> None:
    author.post()


# How each crash point is triggered. Text after the point's name distinguishes several triggers of one point.
TRIGGERS: dict[str, Callable[[EmbeddedBoard, Author], None]] = {
    "outbox.before-send": post_once,
    "outbox.after-send-before-mark": post_once,
    "consumer.before-effect": post_once,
    "consumer.after-effect-before-commit": post_once,
    "consumer.after-dead-letter-before-commit": send_garbage,
    "projection.after-origin-before-write": read_what_only_the_origin_has,
    "service.before-commit": post_unanswered,
    "service.after-commit": post_unanswered,
    "service.before-commit of a comment": comment_unanswered,
    "service.after-commit of a comment": comment_unanswered,
}


def restarts(board: EmbeddedBoard) -> int:
    return sum(process["restarts"] for process in board.processes().values())


@pytest.mark.parametrize("way", [pytest.param(way, marks=pytest.mark.ci if way in IN_CI_TIER else ()) for way in TRIGGERS])
def test_crash_at_the_point_loses_and_duplicates_nothing(
    board: EmbeddedBoard, crash_switch: CrashSwitch, author: Author, way: str
) -> None:
    expect_service_outage()
    # A server with several processes ends by itself when one of them is killed.
    log_guard.expect("supervisor", r"died \(killed by SIGKILL\)|(web|article|comment|read-view) died \(exit status 1\)")
    log_guard.expect("*", r"CommandError: the server's process \d+ has ended with the status -9")
    if TRIGGERS[way] is send_garbage:
        log_guard.expect("*-worker", "dead letter from article-topic-.*specversion: a text is needed")
    point = way.partition(" ")[0]
    before = author.some_of_everything()
    restarts_before = restarts(board)
    crash_switch.arm(point)
    try:
        TRIGGERS[way](board, author)
        wait_until(lambda: crash_switch.hit() == point, f"{point} hit")
    finally:
        crash_switch.disarm()
    wait_until(lambda: restarts(board) == restarts_before + 1, "the supervisor to notice")
    board.wait_ready()
    author.like(before, 3)
    author.some_of_everything()
    assert "no difference" in board.must("verify")
    AFTERWARDS.get(way, lambda *_: None)(board, author)


@pytest.mark.ci
def test_every_registered_crash_point_has_a_trigger() -> None:
    assert {way.partition(" ")[0] for way in TRIGGERS} == set(POINTS)


def titles(board: EmbeddedBoard, author: Author) -> list[str]:
    """Return the titles on the author's board as read-view lists them, newest first."""
    answer = board.call("read-view", "GET", "articles", board_id=author.board_id)
    assert answer.headers["X-Source"] == "projection"
    return [item["title"] for item in answer.json()["items"]]


def the_event_was_sent_twice(board: EmbeddedBoard, author: Author) -> None:
    """Assert that the log has a duplicate event, of any type. `verify` has already shown that it was applied only once."""
    ids = [event["id"] for event in all_events(board) if "id" in event]
    assert len(ids) > len(set(ids))


def no_event_was_sent_twice(board: EmbeddedBoard, author: Author) -> None:
    ids = created_ids(board, author)
    assert len(ids) == len(set(ids)) == 3  # The posts before, during and after the crash.


def the_post_is_there_once(board: EmbeddedBoard, author: Author) -> None:
    assert titles(board, author).count("unanswered") == 1
    no_event_was_sent_twice(board, author)


def the_post_was_rolled_back(board: EmbeddedBoard, author: Author) -> None:
    assert "unanswered" not in titles(board, author)
    assert len(created_ids(board, author)) == 2


def comments(board: EmbeddedBoard, author: Author) -> list[str]:
    """The texts of all comment events about the author's articles."""
    return [event["data"]["content"] for event in events(board, author) if event["type"] == "comment.created"]


def the_comment_is_there_once(board: EmbeddedBoard, author: Author) -> None:
    assert comments(board, author).count("unanswered") == 1


def the_comment_was_rolled_back(board: EmbeddedBoard, author: Author) -> None:
    assert "unanswered" not in comments(board, author)


def each_group_has_the_dead_letter(board: EmbeddedBoard, author: Author) -> None:
    """Assert that each group has a dead letter that names the record. The group whose consumer crashed may have two."""
    counts = []
    for group in GROUPS:
        letters = [
            dict(message.headers() or [])
            for message in messages(board, dead_letter_topic(ARTICLE_TOPIC, group))
            if json.loads(message.value() or b"{}").get("board") == author.board_id
        ]
        assert len({(letter["dlt.partition"], letter["dlt.offset"]) for letter in letters}) == 1
        counts.append(len(letters))
    assert sorted(counts) == [1] * (len(GROUPS) - 1) + [2]


def created_ids(board: EmbeddedBoard, author: Author) -> list[str]:
    """Ids of the article.created of the author's board, each as often as it is in the log."""
    return [event["id"] for event in events(board, author) if event["type"] == "article.created"]


def events(board: EmbeddedBoard, author: Author) -> list[dict[str, Any]]:
    """All events about the articles of the author's board, each as often as it is in the log."""
    found = [value for value in all_events(board) if value.get("data")]
    subjects = {value["subject"] for value in found if value["data"].get("board_id") == author.board_id}
    return [value for value in found if value["subject"] in subjects]


def all_events(board: EmbeddedBoard) -> list[dict[str, Any]]:
    return [json.loads(message.value() or b"{}") for topic in TOPICS for message in messages(board, topic)]


def messages(board: EmbeddedBoard, topic: str) -> list[Message]:
    """Every record of a topic."""
    consumer = Consumer({"bootstrap.servers": board.bootstrap_servers, "group.id": "reader", "enable.auto.commit": False})
    found = []
    try:
        for number in range(PARTITIONS):
            end = consumer.get_watermark_offsets(TopicPartition(topic, number), timeout=30)[1]
            consumer.assign([TopicPartition(topic, number, 0)])
            for _ in range(end):
                message = consumer.poll(30)
                assert message is not None and message.error() is None, f"{topic}-{number} is not readable to its end"
                found.append(message)
    finally:
        consumer.close()
    return found


# Additional checks for some crash points, beyond those of `verify`.
AFTERWARDS: dict[str, Callable[[EmbeddedBoard, Author], None]] = {
    "outbox.before-send": no_event_was_sent_twice,
    "outbox.after-send-before-mark": the_event_was_sent_twice,
    "consumer.after-dead-letter-before-commit": each_group_has_the_dead_letter,
    "service.before-commit": the_post_was_rolled_back,
    "service.after-commit": the_post_is_there_once,
    "service.before-commit of a comment": the_comment_was_rolled_back,
    "service.after-commit of a comment": the_comment_is_there_once,
}
