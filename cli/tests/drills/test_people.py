"""Tests that the drills' simulated users delete their own posts afterwards, and nobody else's.

A drill is a failure experiment, during which simulated users (`People`) post on a message board of their own, here the one with
id 9.
"""

from collections.abc import Iterator
from itertools import repeat
from pathlib import Path

import pytest
from board_cli import waiting
from board_cli.deployment.layout import Layout
from board_cli.drills import people
from board_cli.drills.people import People
from board_cli.running.clients.api import NoResponse, Refused


class FakeBoard:
    """Has posts of two simulated users (7 and 8), and one of a real member (5). A deletion takes one second."""

    def __init__(self, clock: list[float]) -> None:
        self.writers = {"14": "7", "13": "5", "12": "8", "11": "7"}
        self.errors: dict[str, Iterator[Exception]] = {}  # What the deletions of a post raise, or with the key "list" the lists.
        self.is_emptied = False
        self._clock = clock

    def pages(self, service: str, path: str, *, board_id: str) -> list[dict[str, str]]:
        assert (service, path, board_id) == ("article", "articles", "9")
        self._fail("list")
        fields = {"title": people.TITLE, "is_emptied": self.is_emptied}
        return [{"id": article_id, "writer_id": writer_id, **fields} for article_id, writer_id in self.writers.items()]

    def delete_article(self, article_id: str, writer_id: str) -> None:
        self._clock.append(1.0)
        self._fail(article_id)
        assert self.writers.pop(article_id) == writer_id

    def _fail(self, key: str) -> None:
        if error := next(self.errors.get(key, iter(())), None):
            raise error


@pytest.fixture
def board(monkeypatch: pytest.MonkeyPatch, clock: list[float]) -> FakeBoard:
    monkeypatch.setattr(people, "time", waiting.time)
    return FakeBoard(clock)


@pytest.fixture
def users(monkeypatch: pytest.MonkeyPatch, board: FakeBoard) -> People:
    # All accounts that a drill may use, by user id. This drill uses only the first, but deletes the posts of them all.
    monkeypatch.setattr(people, "log_in", lambda layout, *names, sample: dict(zip("7801234", names, strict=False)))
    monkeypatch.setattr(people, "ensure_board", lambda *_: "9")
    monkeypatch.setattr(People, "open", lambda self: board)
    return People(Layout(Path("/data")), 1)


def test_only_the_drills_posts_are_deleted(users: People, board: FakeBoard) -> None:
    assert users.ids == ("7",)
    assert users.have_posts()
    assert (users.delete_posts(), users.remaining, board.writers) == (3, 0, {"13": "5"})
    assert not users.have_posts()


def test_slow_cleanup_goes_on_to_the_end_and_shows_what_is_left(users: People, board: FakeBoard) -> None:
    board.writers = dict.fromkeys(map(str, range(100)), "7")
    shown: list[int] = []
    assert (users.delete_posts(shown.append), users.remaining) == (100, 0)
    assert shown == list(range(95, 0, -5))


def test_emptied_posts_are_not_deleted_again(users: People, board: FakeBoard) -> None:
    board.is_emptied = True
    assert (users.delete_posts(), users.remaining) == (0, 0)


def test_failed_requests_are_repeated(users: People, board: FakeBoard) -> None:
    board.errors = {"list": iter([NoResponse("GET")]), "12": iter([Refused(503, "busy"), NoResponse("DELETE")])}
    assert (users.delete_posts(), users.remaining, board.writers) == (3, 0, {"13": "5"})


def test_post_that_cannot_be_deleted_is_counted_and_holds_up_no_other(
    users: People, board: FakeBoard, clock: list[float]
) -> None:
    board.errors = {"11": repeat(Refused(403, "forbidden"))}
    assert (users.delete_posts(), users.remaining, board.writers) == (2, 1, {"13": "5", "11": "7"})
    assert people.DELETE_SECONDS < sum(clock) < people.DELETE_SECONDS + 10


def test_number_of_posts_is_unknown_if_they_cannot_be_listed(users: People, board: FakeBoard) -> None:
    board.errors = {"list": repeat(NoResponse("GET"))}
    assert (users.delete_posts(), users.remaining) == (0, None)
