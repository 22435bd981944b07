"""Checks that removed texts leave every route at once, and that no outage brings them back before their events have arrived."""

import secrets
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
import requests
from running_board import ANSWER_TIMEOUT_SECONDS, ORIGINS, EmbeddedBoard
from waiting import wait_until

RELAYS = ("article worker", "comment worker")
CONSUMERS = ("read-view worker", "popular worker", "search worker", "notification worker")
AUTHOR, COMMENTER = 71, 72


class Watch:
    """Publishes a word in every way that can be withdrawn, and polls the routes that show it."""

    def __init__(self, board: EmbeddedBoard) -> None:
        self.board, self.word = board, f"w{secrets.token_hex(6)}"
        author_id, token = board.person(AUTHOR)
        self._author = {"Authorization": f"Bearer {token}"}
        self.kept = board.post("kept", by=AUTHOR)["id"]
        self.posts = [board.post(self.word, by=AUTHOR)["id"] for _ in range(4)]
        self.comments = [self._comment(self.kept, self.word) for _ in range(3)]
        for post_id in self.posts:
            board.made("web", "PUT", f"saved/{post_id}", by=AUTHOR)
            board.like(post_id, COMMENTER)
        hidden, _, emptied, _ = self.posts
        self._comment(emptied, "a comment")
        below_hidden = self._comment(hidden, self.word)
        public = ["/", "/b/free", "/popular", "/feed.atom", "/popular.atom", "/v1/home", "/v1/popular", "/v1/lists/popular"]
        public += ["/read-view/v1/articles", f"/read-view/v1/writers/{author_id}/articles", f"/v1/comments/{below_hidden}"]
        public += [f"/v1/search?q={self.word.upper()}", f"/v1/lists/search?q={self.word.upper()}", f"/a/{self.kept}"]
        public += [f"{route}/{key}" for key in self.posts for route in ("/a", "/v1/threads", "/read-view/v1/articles")]
        # Guests get responses from the cache. The author may still read the hidden post, so asks only for lists.
        self.routes = [(path, False) for path in public]
        self.routes += [(path, True) for path in ("/v1/home", "/v1/saved", "/v1/notifications")]

    def _comment(self, post_id: str, content: str) -> str:
        return self.board.made("comment", "POST", "comments", {"article_id": post_id, "content": content}, by=COMMENTER)["id"]

    def withdraw(self) -> None:
        board, staff = self.board, {"Authorization": f"Bearer {self.board.staff_token()}"}
        hidden, deleted, emptied, edited = self.posts
        assert board.ask("article", "PUT", f"articles/{hidden}/hidden", {"reason": "spam"}, headers=staff).ok
        board.made("article", "DELETE", f"articles/{deleted}", headers=staff)
        board.made("article", "DELETE", f"articles/{emptied}/text", by=AUTHOR)
        board.made("article", "PATCH", f"articles/{edited}", {"title": "edited"}, by=AUTHOR)
        hidden, deleted, edited = self.comments
        assert board.ask("comment", "PUT", f"comments/{hidden}/hidden", {"reason": "spam"}, headers=staff).ok
        board.made("comment", "DELETE", f"comments/{deleted}", by=COMMENTER)
        board.made("comment", "PATCH", f"comments/{edited}", {"content": "edited"}, by=COMMENTER)

    def get(self, path: str, is_author: bool = False) -> requests.Response:
        headers = self._author if is_author else {}
        return requests.get(self.board.urls["web"] + path, headers=headers, timeout=ANSWER_TIMEOUT_SECONDS)

    def showing(self) -> list[tuple[str, bool]]:
        """Return the routes that show the word now."""
        with ThreadPoolExecutor(4) as threads:
            responses = threads.map(lambda route: self.get(*route), self.routes)
            return [route for route, response in zip(self.routes, responses, strict=True) if self.word in response.text]

    def stays_away_until(self, condition: Callable[[], object], what: str) -> None:
        def is_over() -> bool:
            has_happened = bool(condition())
            assert self.showing() == []
            return has_happened

        wait_until(is_over, what)

    def has_sent_everything(self) -> bool:
        return not any(self.board.made(owner, "GET", "outbox")["unsent"] for owner in ORIGINS)

    def lists_unconfirmed(self) -> bool:
        response = self.get("/read-view/v1/articles")
        return response.ok and response.json()["may_be_stale"] and self.kept in response.text


@pytest.fixture
def watch(own_board: EmbeddedBoard) -> Watch:
    watch = Watch(own_board)
    # Other tests' posts may fill the rankings.
    expected = {(path, is_author) for path, is_author in watch.routes if "popular" not in path}
    wait_until(lambda: expected <= set(watch.showing()), "the word on every route")
    return watch


def test_withdrawn_texts_stay_away_when_the_relays_return_before_the_consumers(watch: Watch) -> None:
    with ExitStack() as consumers:
        with watch.board.stopped(*RELAYS):
            watch.withdraw()
            watch.stays_away_until(lambda: watch.get("/v1/home").json()["behind_seconds"], "the relay's lag")
            assert watch.kept in watch.get("/v1/home").text
            consumers.enter_context(watch.board.stopped(*CONSUMERS))
        watch.stays_away_until(watch.has_sent_everything, "the relays' backlog")
    watch.stays_away_until(lambda: not watch.get("/v1/home").json()["behind_seconds"], "the consumers")


@pytest.fixture(params=[RELAYS, CONSUMERS], ids=["relays", "consumers"])
def withdrawn(watch: Watch, request: pytest.FixtureRequest) -> Iterator[Watch]:
    """The texts are withdrawn while these workers are stopped. Keep the test short: after a minute the board restarts them."""
    with watch.board.stopped(*request.param):
        watch.withdraw()
        assert watch.showing() == []
        yield watch
    watch.stays_away_until(watch.has_sent_everything, "the relays' backlog")
    watch.board.wait_ready()


def test_withdrawn_texts_stay_away_while_the_article_service_is_down(withdrawn: Watch) -> None:
    def has_the_other_texts() -> bool:
        return withdrawn.lists_unconfirmed() and withdrawn.get(f"/v1/comments?article_id={withdrawn.kept}").ok

    with withdrawn.board.stopped("article"):
        # One look at all routes takes many seconds, because each may wait for the stopped service.
        assert withdrawn.showing() == []
        wait_until(has_the_other_texts, "the other posts and their comments without the article service")
        assert withdrawn.showing() == []


def test_withdrawn_texts_stay_away_from_new_processes_while_their_owners_are_down(withdrawn: Watch) -> None:
    with withdrawn.board.origins_stopped():
        for name in ("read-view", "popular", "search", "notification"):
            withdrawn.board.kill(name)  # Their successors know nothing of what these have confirmed.
        assert withdrawn.showing() == []
        withdrawn.stays_away_until(withdrawn.lists_unconfirmed, "the other posts from a new process")


def test_a_post_without_comments_is_deleted_whole_while_valkey_hangs(own_board: EmbeddedBoard) -> None:
    for name in ORIGINS:
        own_board.must("restart", name)  # Their successors have never needed the service key.
    own_board.wait_ready()
    post_id = own_board.post("to be deleted", by=AUTHOR)["id"]
    with own_board.stopped("valkey"):
        own_board.made("article", "DELETE", f"articles/{post_id}", by=AUTHOR)
    assert own_board.ask("article", "GET", f"articles/{post_id}").status_code == 404
