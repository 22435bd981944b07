"""End-to-end test of search while its worker is paused: deleted texts are not shown, and new ones are found after it resumes.

The search worker indexes events, and the search service checks each hit with the article and comment services (the origins).
"""

import secrets

import pytest
from running_board import EmbeddedBoard
from waiting import wait_until

pytestmark = pytest.mark.ci


@pytest.mark.full
def test_a_stopped_worker_shows_nothing_deleted_and_misses_nothing(own_board: EmbeddedBoard) -> None:
    board, word = own_board, f"w{secrets.token_hex(6)}"

    def found() -> set[str] | None:
        """Return the ids found, or None if the article or comment service did not answer in time."""
        answer = board.call("search", "GET", "search", q=word)
        return {hit["comment_id"] or hit["article_id"] for hit in answer.json()["items"]} if answer.ok else None

    kept, deleted, edited = (board.post(word)["id"] for _ in range(3))
    comments = [
        board.made("comment", "POST", "comments", {"article_id": post_id, "content": word})["id"] for post_id in (kept, deleted)
    ]
    wait_until(lambda: found() == {kept, deleted, edited, *comments}, "all in the index")
    with board.stopped("search worker"):
        board.made("article", "DELETE", f"articles/{deleted}")
        board.made("article", "PATCH", f"articles/{edited}", {"title": "another title"})
        waiting = board.post(word)["id"]
        # "Search is … behind"
        wait_until(lambda: "뒤처져 있습니다" in board.page(f"/search?q={word}"), "the page to say what waits")
        wait_until(lambda: found() == {kept, comments[0]}, "only what the origins still have")
    wait_until(lambda: found() == {kept, comments[0], waiting}, "what was written meanwhile")
