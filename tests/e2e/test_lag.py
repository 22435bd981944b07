"""Checks that removed texts leave every read model's responses while the events of their removal cannot arrive."""

import secrets

import pytest
import requests
from running_board import ANSWER_TIMEOUT_SECONDS, EmbeddedBoard
from waiting import wait_until

pytestmark = pytest.mark.ci

RELAYS = ("article worker", "comment worker")
CONSUMERS = ("read-view worker", "popular worker", "search worker", "notification worker")
AUTHOR, COMMENTER = 71, 72


@pytest.mark.parametrize("workers", [RELAYS, pytest.param(CONSUMERS, marks=pytest.mark.soak)], ids=["relays", "consumers"])
def test_removed_texts_are_not_served_while_workers_are_frozen(own_board: EmbeddedBoard, workers: tuple[str, ...]) -> None:
    board, word = own_board, f"w{secrets.token_hex(6)}"
    staff, author = ({"Authorization": f"Bearer {token}"} for token in (board.staff_token(), board.person(AUTHOR)[1]))
    hidden, deleted, emptied, kept = posts = [board.post(title, by=AUTHOR)["id"] for title in (word, word, word, "kept")]
    for post_id in posts:
        body = {"article_id": post_id, "content": word if post_id == kept else "a comment"}
        last_comment = board.made("comment", "POST", "comments", body, by=COMMENTER)
    paths = {"/read-view/v1/articles", "/feed.atom", "/v1/home", "/v1/notifications", f"/v1/search?q={word.upper()}"}
    paths |= {f"/read-view/v1/articles/{post_id}" for post_id in (hidden, deleted, emptied)}

    def shows_word(path: str) -> bool:
        response = requests.get(board.urls["web"] + path, headers=author, timeout=ANSWER_TIMEOUT_SECONDS)
        return word in response.text

    wait_until(lambda: all(map(shows_word, paths)), "the word on every route")
    with board.stopped(*workers):
        assert board.ask("article", "PUT", f"articles/{hidden}/hidden", {"reason": "spam"}, headers=staff).ok
        board.made("article", "DELETE", f"articles/{deleted}", headers=staff)
        board.made("article", "DELETE", f"articles/{emptied}/text", by=AUTHOR)
        board.made("comment", "DELETE", f"comments/{last_comment['id']}", by=COMMENTER)
        wait_until(lambda: not any(map(shows_word, {*paths, "/", "/v1/popular"})), "the word to leave every route")
        assert kept in [item["id"] for item in board.made("web", "GET", "home")["items"]]
