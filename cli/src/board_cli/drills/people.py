"""The simulated users of the drills (failure experiments), who post on the message board `drills` through the REST API."""

import time
from contextlib import suppress

from board_cli.clients.api import Board, Refused
from board_cli.clients.people import ensure_board, log_in
from board_cli.deployment.layout import Layout
from board_cli.waiting import attempts

# The slug, Korean name and English name of the drills' own board. Their posts (articles, in the API) are deleted at the end.
BOARD = ("drills", "훈련", "Drills")
NAMES = ("drill", *(f"drill-{number}" for number in range(2, 9)))
TITLE = "drill"
POLL_SECONDS = 0.02
DELETE_SECONDS = 30.0


class People:
    """The users that a drill posts as. They share one HTTP session, whose requests raise Refused or NoResponse."""

    def __init__(self, layout: Layout, count: int = 1) -> None:
        self._layout = layout
        # All users log in, so that the posts of an earlier drill can be deleted too.
        self._tokens = log_in(layout, *NAMES, sample=True)  # Maps each user id to an access token.
        self.ids = tuple(self._tokens)[:count]
        self.board_id = ensure_board(layout, *BOARD)
        self.board = self.open()  # The REST client for all services.

    def open(self) -> Board:
        """Return a new client, for use in another thread."""
        return Board.of(self._layout, self._tokens)

    def post(self) -> str:
        """Write an article, and return its id."""
        return self.post_with_request_id()[0]

    def post_with_request_id(self) -> tuple[str, str]:
        """Write an article. Return its id, and the correlation id that every service involved in the request logs."""
        body = {"board_id": self.board_id, "title": TITLE, "content": ""}
        response = self.board.call("article", "POST", "articles", body, by=self.ids[0])
        return str(response.json()["id"]), response.headers["X-Correlation-Id"]

    def have_posts(self) -> bool:
        return any(post["writer_id"] in self._tokens for post in self.board.pages("article", "articles", board_id=self.board_id))

    def delete_posts(self) -> int:
        """Delete the posts of all drills for at most DELETE_SECONDS, and return how many were deleted."""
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
        """Return how long the read-view service takes to list the article, or None on timeout."""
        began = time.monotonic()
        # The list is polled, because a read by id would fall back to the article service and bypass read-view's projection.
        for _ in attempts(timeout_seconds, POLL_SECONDS):
            passed = time.monotonic() - began
            page = self.board.call("read-view", "GET", "articles", board_id=self.board_id, page_size="10").json()
            if any(item["id"] == article_id for item in page["items"]):
                return passed
        return None
