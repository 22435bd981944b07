"""Checks that a post moved to a staff board disappears from all REST routes at once, even while the consumers are paused.

A "staff board" is a forum that only staff may read. `ask` and `call` send a REST request to a service (`call` signs writes with a
test user's token), and `made` also asserts success and returns the JSON.
"""

import secrets

import pytest
import requests
from board_routes import urls_of
from running_board import ANSWER_TIMEOUT_SECONDS, EmbeddedBoard
from waiting import wait_until

pytestmark = pytest.mark.ci


def test_post_moved_to_a_staff_board_is_hidden_before_its_event_is_consumed(own_board: EmbeddedBoard) -> None:
    board, word = own_board, f"minutes{secrets.randbelow(10**12)}"
    # The token of test user 99.
    staff, member = ({"Authorization": f"Bearer {token}"} for token in (board.staff_token(), board.person(99)[1]))
    body = {"slug": word, "name_ko": "운영", "name_en": "Staff"}  # "Staff"
    closed = board.ask("article", "POST", "boards", body, headers=staff).json()["id"]
    post = board.post(word)
    comment = board.made("comment", "POST", "comments", {"article_id": post["id"], "content": word})
    lists = ["articles", f"articles/{post['id']}"]
    paths = {
        "article": lists,
        "read-view": [*lists, f"writers/{post['writer_id']}/articles"],
        "comment": [
            *(f"comments?article_id={post['id']}", f"comments/{comment['id']}"),
            *(f"comments/states?ids={comment['id']}", f"writers/{comment['writer_id']}/comments"),
        ],
        "search": [f"search?q={word}"],
    }
    urls = [url for service in paths for path in paths[service] for url in urls_of(board.urls, service, f"/v1/{path}").values()]

    def shown(headers: dict[str, str]) -> set[bool | None]:
        """Return whether each route shows the word, as a set: {True} means that all do. A server error adds None."""
        responses = [requests.get(url, headers=headers, timeout=ANSWER_TIMEOUT_SECONDS) for url in urls]
        # The search response repeats its query, so that field is blanked.
        return {word in str(response.json() | {"query": ""}) if response.status_code < 500 else None for response in responses}

    try:
        assert board.ask("article", "PATCH", f"boards/{closed}", {"reading": "staff"}, headers=staff).ok
        wait_until(lambda: shown({}) == shown(member) == {True}, "the post on every route")
        with board.stopped("read-view worker", "search worker"):
            assert board.ask("article", "PUT", f"articles/{post['id']}/board", {"board_id": closed}, headers=staff).ok
            wait_until(lambda: shown({}) == shown(member) == {False}, "the post to leave every route")
        wait_until(lambda: shown(staff) == {True}, "the post for staff")
        assert board.call("comment", "POST", "comments", {"article_id": post["id"], "content": "x"}).status_code == 404
        assert board.ask("comment", "GET", "comment-counts", ids=post["id"]).json()["items"][0]["withheld"]
    finally:
        # Other tests use this board, and expect that nothing is private.
        board.ask("article", "PATCH", f"boards/{closed}", {"reading": "everybody"}, headers=staff)
    wait_until(lambda: shown({}) == {True}, "the post on every route again")
