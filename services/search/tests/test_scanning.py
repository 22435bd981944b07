"""A phrase search checks a bounded number of texts, reports when it stops early, and loses no match across pages.

A candidate is a text that has all words of the phrase in any order, and one request checks at most CANDIDATES_MAX of them.

`LIVE.engine` is the database's full-text index, which stores terms under a number that grows with time. `Match(phrases, excluded
phrases, lowest, highest)` queries a range of these numbers.
"""

import pytest
from search import selectors
from search.engines import Match
from search.tables import LIVE
from searching import Index, post

pytestmark = pytest.mark.ci


def test_search_that_hits_the_scan_limit_is_marked_partial_and_can_be_continued(
    index: Index, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("search.scanning.CANDIDATES_MAX", 3)
    old = index.write(content="red fox")
    index.take(*(post(content=text)[1] for text in ("fox red", "fox red", "red", "fox")))
    whole = index.ask('"red fox"')
    assert (whole["count"], whole["partial"], whole["has_more"], whole["next_cursor"]) == (1, False, False, None)
    index.write(content="fox red")
    cut = index.ask('"red fox"')
    assert (cut["items"], cut["partial"], cut["has_more"]) == ([], True, True)
    assert index.found('"red fox"', cursor=cut["next_cursor"]) == [old.article_id]
    assert len(index.found("red fox")) == 4


@pytest.mark.full
@pytest.mark.parametrize("sort", selectors.SORTS)
@pytest.mark.parametrize("newest", ["x--x-x-", "xxxxxx"])
def test_pages_have_every_match_once(index: Index, monkeypatch: pytest.MonkeyPatch, sort: str, newest: str) -> None:
    monkeypatch.setattr("search.scanning.CANDIDATES_MAX", 7)
    monkeypatch.setattr("search.ranking.BLOCK", 4)
    wanted, events = [], []
    # One post for each character, oldest first: "x" has the phrase, and "-" has its words in the wrong order.
    for number, mark in enumerate("xx-x" + "-" * 16 + "xxxxx-x--xx" + newest):
        text = "red fox " * (1 + number % 3) if mark == "x" else "fox red"
        history, event = post(text if number % 2 else "title", text)
        events.append(event)
        wanted += [history.article_id] * (mark == "x")
    index.take(*events)
    pages = [index.ask('"red fox"', sort=sort, page_size=2)]
    while cursor := pages[-1]["next_cursor"]:
        index.write(content="fox red")
        pages.append(index.ask('"red fox"', sort=sort, page_size=2, cursor=cursor))
    assert sorted(hit["article_id"] for page in pages for hit in page["items"]) == sorted(wanted)
    assert {page["partial"] for page in pages[:-1] if len(page["items"]) < 2} == {True}


@pytest.mark.full
def test_no_match_is_lost_in_an_index_of_many_pages(index: Index) -> None:
    """On SQLite the query for the newest texts is interrupted long before it reaches the oldest match."""
    engine, matches = LIVE.engine, {1, 1901, 1950}
    with engine.writing():
        for number in range(1, 2001):
            engine.add(number, ["fox"] * 200 + ["red"] * 200 + ["fox"] * (number in matches))
    for limit in (99, 100, 2000):
        found = engine.candidates(Match([["red", "fox"]], (), 0, 2000), limit)
        assert found == [(number, number in matches) for number in range(2000, 2000 - limit, -1)]


def test_growing_time_windows_find_every_match_once(index: Index, monkeypatch: pytest.MonkeyPatch) -> None:
    """The texts are between a millisecond and decades apart, so PostgreSQL uses buckets of every size."""
    monkeypatch.setattr("search.engines.SAMPLE_ROWS", 3)
    # The numbers lie at every power of two below 2**55, each with its neighbours.
    engine, numbers = LIVE.engine, sorted({2**55 - 2**bits + step for bits in range(12, 55) for step in (-1, 0, 1)}, reverse=True)
    with engine.writing():
        for rank, number in enumerate(numbers):
            engine.add(number, [f"every{step}" for step in (1, 7, 128) if rank % step == 0])
    for step in (1, 7, 128):
        for lowest, highest in ((0, 2**63 - 1), (numbers[-10], numbers[10]), (1, 2)):
            wanted = [number for number in numbers[::step] if lowest <= number <= highest]
            for limit in (1, 10, 200):
                assert engine.find(Match([[f"every{step}"]], (), lowest, highest), limit) == wanted[:limit]
