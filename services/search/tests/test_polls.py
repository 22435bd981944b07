"""A post is found by the question and the options of its poll, which events have as `poll_text`."""

import hashlib

import pytest
from search import selectors
from searching import NOW_MS, Index, marked, post, saying

pytestmark = pytest.mark.ci
POLL_TEXT = "Who shall be treasurer?\nAnn Lee\n김민지"


def test_a_poll_is_found_and_marked_and_follows_its_edits(index: Index) -> None:
    _history, created = post("Election", "A long text. " * 50)
    index.take(saying(created, poll_text=POLL_TEXT))
    for word in ("treasurer", "Lee", "김민지"):
        (hit,) = index.ask(word)["items"]
        assert marked(hit["excerpt"]) == [word]
    assert index.found('"treasurer Ann"') == []
    assert index.entries()[0]["poll_digest"] == hashlib.sha256(POLL_TEXT.encode()).hexdigest()
    index.take(saying(created, version=2, poll_text=POLL_TEXT + "\nNoor"))
    assert index.found("election Noor") == [created.subject]
    index.take(saying(created, version=3))
    assert index.found("treasurer") == []


def test_the_same_version_can_add_the_poll_but_neither_removes_nor_revives_it(index: Index) -> None:
    history, older_event = post(has_poll=True)
    backfilled = saying(older_event, poll_text=POLL_TEXT)
    index.take(older_event, backfilled, older_event)
    assert index.found("treasurer") == [history.article_id]
    index.take(history.delete(), backfilled)
    assert index.found("treasurer") == []


def test_a_lagging_index_shows_no_poll_that_was_removed(index: Index, monkeypatch: pytest.MonkeyPatch) -> None:
    article_id = index.write("Election", poll_text="Who?\nAnn\nNoor").article_id
    poll = {"question": "Who?", "options": ["Ann", "Noor"]}
    state = {"id": article_id, "board_id": "1", "writer_id": "5", "title": "Election", "content": "", "is_emptied": False}
    state["poll"] = poll
    monkeypatch.setattr("board_rules.reading.lag._neighbours.get", lambda url, ids: {"items": [state]})
    monkeypatch.setattr("search.positions.now_ms", lambda: NOW_MS + selectors.TRUSTED_MS + 1)
    assert index.found("Noor") == [article_id]
    state["poll"] = None
    assert index.found("Noor") == []
