"""A result says whether its article is emptied, which the title alone does not tell."""

import pytest
from search import selectors
from searching import NOW_MS, Index, post, saying

pytestmark = pytest.mark.ci


def flags(index: Index) -> list[bool]:
    return [hit["is_emptied"] for hit in index.ask("deleted")["items"]]


def test_the_flag_follows_the_events(index: Index) -> None:
    _history, created = post("[deleted]", "")
    index.take(created)
    assert flags(index) == [False]
    index.take(saying(created, version=2, is_emptied=True))
    assert flags(index) == [True]
    index.take(saying(created, version=3))
    assert flags(index) == [False]


def test_a_lagging_index_takes_the_flag_from_the_article_service(index: Index, monkeypatch: pytest.MonkeyPatch) -> None:
    history, created = post("[deleted]", "")
    index.take(created)
    state = created.data | {"id": history.article_id, "is_emptied": True}
    monkeypatch.setattr("board_rules.reading.lag._neighbours.get", lambda url, ids: {"items": [state]})
    monkeypatch.setattr("search.positions.now_ms", lambda: NOW_MS + selectors.TRUSTED_MS + 1)
    assert flags(index) == [True]
