"""People of the drills' own, and what they do on the board `drills`, through the REST API."""

import time
from contextlib import suppress

from board_cli.clients.api import Board, Refused
from board_cli.clients.people import ensure_board, log_in
from board_cli.deployment.layout import Layout
from board_cli.waiting import attempts

# What the drills write is on a board of its own, and is deleted at their end.
BOARD = ("drills", "훈련", "Drills")
NAMES = ("drill", *(f"drill-{number}" for number in range(2, 9)))
TITLE = "drill"
POLL_SECONDS = 0.02
DELETE_SECONDS = 30.0


class People:
    """The users that a drill posts as. They share one connection.

    Each request raises Refused if its response has an error status, and NoResponse if there is none.
    """

    def __init__(self, layout: Layout, count: int = 1) -> None:
        self._layout = layout
        # All of them, so that posts can be deleted that an earlier drill has left.
        self._tokens = log_in(layout, *NAMES, sample=True)
        self.ids = tuple(self._tokens)[:count]
        self.board_id = ensure_board(layout, *BOARD)
        self.board = self.open()

    def open(self) -> Board:
        """Another connection, for another thread."""
        return Board.of(self._layout, self._tokens)

    def post(self) -> str:
        """Write an article; its id."""
        return self.post_with_request_id()[0]

    def post_with_request_id(self) -> tuple[str, str]:
        """The second id is in the log of every service that took part in the request."""
        body = {"board_id": self.board_id, "title": TITLE, "content": ""}
        response = self.board.call("article", "POST", "articles", body, by=self.ids[0])
        return str(response.json()["id"]), response.headers["X-Correlation-Id"]

    def have_posts(self) -> bool:
        """Whether there is something to delete."""
        return any(one["writer_id"] in self._tokens for one in self.board.pages("article", "articles", board_id=self.board_id))

    def delete_posts(self) -> int:
        """All that the drills have ever written, or as many as there is time for; how many."""
        deadline, deleted = time.monotonic() + DELETE_SECONDS, 0
        for article in self.board.pages("article", "articles", board_id=self.board_id):
            if time.monotonic() > deadline:
                break
            if article["writer_id"] in self._tokens:
                with suppress(Refused):  # somebody else has just deleted it
                    self.board.delete_article(article["id"], article["writer_id"])
                    deleted += 1
        return deleted

    def seconds_until_shown(self, article_id: str, timeout_seconds: float) -> float | None:
        """How long it takes until read-view lists the article; None when it does not in time.

        An article by its id would be fetched from the owning service.
        """
        began = time.monotonic()
        for _ in attempts(timeout_seconds, POLL_SECONDS):
            passed = time.monotonic() - began
            page = self.board.call("read-view", "GET", "articles", board_id=self.board_id, page_size="10").json()
            if any(item["id"] == article_id for item in page["items"]):
                return passed
        return None
