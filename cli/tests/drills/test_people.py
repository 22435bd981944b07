"""Tests that the drills' simulated users delete their own posts afterwards, and nobody else's.

A drill is a failure experiment, during which simulated users (`People`) post on a message board of their own, here the one with
id 9.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest
from board_cli.deployment.layout import Layout
from board_cli.drills import people
from board_cli.drills.people import People


class FakeBoard:
    """Lists the posts of two simulated users (7 and 8), and one of a real member (5)."""

    def __init__(self) -> None:
        self.deleted: list[tuple[str, str]] = []

    def pages(self, service: str, path: str, *, board_id: str) -> Iterator[dict[str, str]]:
        assert (service, path, board_id) == ("article", "articles", "9")
        for article_id, writer_id in (("14", "7"), ("13", "5"), ("12", "8"), ("11", "7")):
            yield {"id": article_id, "writer_id": writer_id}

    def delete_article(self, article_id: str, writer_id: str) -> None:
        self.deleted.append((article_id, writer_id))


def test_only_the_drills_posts_are_deleted_and_within_a_time_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    board = FakeBoard()
    # All accounts that a drill may use, by user id. This drill uses only the first, but deletes the posts of them all.
    monkeypatch.setattr(people, "log_in", lambda layout, *names, sample: dict(zip("7801234", names, strict=False)))
    monkeypatch.setattr(people, "ensure_board", lambda *_: "9")
    monkeypatch.setattr(People, "open", lambda self: board)
    users = People(Layout(Path("/data")), 1)
    assert users.ids == ("7",)
    assert users.have_posts()
    users.delete_posts()
    assert board.deleted == [("14", "7"), ("12", "8"), ("11", "7")]
    board.deleted.clear()
    monkeypatch.setattr(people, "DELETE_SECONDS", -1.0)  # The time limit has already passed.
    users.delete_posts()
    assert board.deleted == []
    monkeypatch.setattr(board, "pages", lambda *_, board_id: iter([{"id": "13", "writer_id": "5"}]))
    assert not users.have_posts()
