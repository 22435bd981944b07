"""The simulated users of the drills (failure experiments), who post on the message board `drills` through the REST API."""

import time
from collections.abc import Callable
from http import HTTPStatus

from board_cli.deployment.layout import Layout
from board_cli.running.clients.api import Board, Json, NoResponse, Refused, is_emptied
from board_cli.running.clients.people import ensure_board, log_in
from board_cli.waiting import Reminder, StallTimeout, attempts

# The slug, Korean name and English name of the drills' own board. Their posts (articles, in the API) are deleted at the end.
BOARD = ("drills", "훈련", "Drills")
NAMES = ("drill", *(f"drill-{number}" for number in range(2, 9)))
TITLE = "drill"
POLL_SECONDS = 0.02
DELETE_SECONDS = 30.0  # The cleanup gives up after this time without a deletion.
RETRY_SECONDS = 0.2


class People:
    """The users that a drill posts as. They share one HTTP session, whose requests raise Refused or NoResponse."""

    def __init__(self, layout: Layout, count: int = 1) -> None:
        self._layout = layout
        # All users log in, so that the posts of an earlier drill can be deleted too.
        self._tokens = log_in(layout, *NAMES, sample=True)  # Maps each user id to an access token.
        self.ids = tuple(self._tokens)[:count]
        self.board_id = ensure_board(layout, *BOARD)
        self.board = self.open()  # The REST client for all services.
        self.remaining: int | None = None  # How many posts the cleanup has not deleted, or None until it has listed them.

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
        return bool(self._list_posts())

    def delete_posts(self, show: Callable[[int], None] = lambda remaining: None) -> int:
        """Delete the posts of all drills, and return how many were deleted. `show` gets `remaining` every few seconds.

        It goes on until none is left, or none could be deleted for DELETE_SECONDS.
        """
        timeout, reminder, deleted = StallTimeout(DELETE_SECONDS), Reminder(), 0
        posts: list[Json] = []
        for _ in timeout.attempts(0):
            try:
                # The list is read again at the end, because a request that had timed out may have written its post by now.
                if not (posts := posts or self._list_posts()):
                    break
                if reminder.is_due():
                    show(len(posts))
                post = posts.pop()
                if self._delete(post):
                    deleted += 1
                    timeout.restart()
                self.remaining = (self.remaining or 1) - 1
            except (Refused, NoResponse):  # The post is on the next list, so it cannot hold up the others.
                time.sleep(RETRY_SECONDS)
        return deleted

    def _list_posts(self) -> list[Json]:
        found = self.board.pages("article", "articles", board_id=self.board_id)
        # Deleting a post on which others have commented only empties it, however often that is repeated.
        posts = [post for post in found if post["writer_id"] in self._tokens and not is_emptied(post)]
        self.remaining = len(posts)
        return posts

    def _delete(self, post: Json) -> bool:
        """Return False if somebody else has just deleted the post."""
        try:
            self.board.delete_article(post["id"], post["writer_id"])
        except Refused as refusal:
            if refusal.status not in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE):
                raise
            return False
        return True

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
