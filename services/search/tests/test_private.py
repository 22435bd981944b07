"""Neither search results nor counts reveal anything about texts on boards that the reader may not read.

"댓글" ("comment") is the text of every comment. `index.ask` searches as a guest, and `client_of(7)` is a member.
"""

import pytest
from django.test import Client
from noted_versions import notes
from private_reading import Reading, reading
from search import selectors
from searching import Index, post
from service_suite import client_of

__all__ = ["notes", "reading"]
pytestmark = [pytest.mark.ci, pytest.mark.usefixtures("notes")]


def test_move_to_a_private_board_applies_before_its_event_arrives(index: Index, reading: Reading) -> None:
    index.take()
    nothing = index.ask("댓글")
    minutes = index.write("댓글")
    index.take(minutes.comment())
    reading.set(boards={1: "everybody", 2: "members"}, posts={minutes.article_id: 1})
    assert index.ask("댓글")["count"] == 2
    reading.set(posts={minutes.article_id: 2})
    assert index.ask("댓글") == nothing
    assert client_of(7).get("/v1/search", {"q": "댓글"}).json()["count"] == 2
    assert Client().get("/v1/entries").status_code == 403


def test_paging_finds_every_readable_text_among_private_ones(
    index: Index, reading: Reading, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Small limits for the matches that are ranked together and the texts that one request checks, so that paging crosses both.
    monkeypatch.setattr("search.ranking.BLOCK", 3)
    monkeypatch.setattr("search.scanning.CANDIDATES_MAX", 12)
    written = [post("club minutes", board_id="2" if number % 6 else "1") for number in range(40)]
    index.take(*(event for _, event in written))
    reading.set(boards={1: "everybody", 2: "staff"}, posts={history.article_id: history.board_id for history, _ in written})
    for sort in selectors.SORTS:
        for query in ("club", '"club minutes"'):
            seen, cursor = [], ""
            while cursor is not None:
                page = index.ask(query, sort=sort, page_size=2, cursor=cursor)
                seen += [hit["article_id"] for hit in page["items"]]
                cursor = page["next_cursor"]
            assert sorted(seen) == sorted(history.article_id for history, _ in written[::6])
