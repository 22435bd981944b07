"""GET /v1/search: filters, sort orders, paging, a lagging index, and Korean particles.

Posts are by user 5, and comments by user 9. Other Korean words, such as "서울" (Seoul), are arbitrary search terms.

Matches are ranked and counted in blocks of `ranking.BLOCK`. The index's clock stands still at NOW_MS, so a test makes the index
lag by advancing it. `Progress` is a consumer's (offset, end offset, has caught up).
"""

from datetime import timedelta
from typing import Any

import pytest
from django.db import connection
from django.test import Client
from django.test.utils import CaptureQueriesContext
from search import selectors
from searching import NOW_MS, PARTITIONS, Index, post, saying
from servicekit.consuming.positions import Progress, Step
from servicekit.rest.problems import Unavailable


def test_results_can_be_filtered_by_kind_board_writer_and_time(index: Index) -> None:
    old, other, new = index.write("댓글"), index.write("댓글", board_id="2"), index.write("댓글", writer_id="6")
    index.take(old.comment(new.created_at + timedelta(days=1)))
    ids = [article.article_id for article in (new, other, old)]
    moment = other.created_at.astimezone().isoformat()
    assert index.found("댓글", sort="newest") == ["1001", *ids]
    assert index.found("댓글", board_id="2") == [other.article_id]
    assert (index.found("댓글", writer_id="6"), index.found("댓글", writer_id="9")) == ([new.article_id], ["1001"])
    assert [index.found("댓글", board_id=board_id, writer_id="6") for board_id in "12"] == [[new.article_id], []]
    assert (index.found("댓글", kind="article"), index.found("댓글", kind="comment")) == (ids, ["1001"])
    assert (index.found("댓글", since=moment, kind="article"), index.found("댓글", until=moment)) == (ids[:2], ids[2:])
    assert index.found("댓글", since="0001-01-01T00:00:00+09:00", until="9999-12-31T23:59:59-09:00", board_id="7") == []


@pytest.mark.parametrize("block", [3, 100])
def test_title_matches_rank_first_and_then_texts_by_term_frequency(
    index: Index, monkeypatch: pytest.MonkeyPatch, block: int
) -> None:
    monkeypatch.setattr("search.ranking.BLOCK", block)
    titled, often = index.write("서울 이야기"), index.write(content="서울, 서울, 서울")
    short, long = index.write(content="서울"), index.write(content="서울 " + "그리고 " * 200)
    assert index.found("서울") == [article.article_id for article in (titled, often, short, long)]


@pytest.mark.parametrize("sort", selectors.SORTS)
@pytest.mark.parametrize("block", [5, 25])
@pytest.mark.full
def test_pages_have_every_match_once_while_more_are_written(index: Index, monkeypatch, sort: str, block: int) -> None:
    monkeypatch.setattr("search.ranking.BLOCK", block)
    written = [post("서울" if number % 3 else "제목", "서울 " * (1 + number % 4)) for number in range(23)]
    index.take(*(event for _, event in written))
    seen, counts, cursor = [], [], ""
    while cursor is not None:
        page = index.ask("서울", sort=sort, page_size=4, cursor=cursor)
        seen += [hit["article_id"] for hit in page["items"]]
        counts.append((page["count"], page["has_more"]))
        cursor = page["next_cursor"]
        index.write("서울")
    assert sorted(seen) == sorted(history.article_id for history, _ in written)
    assert counts == [(min(count, block), count > block) for count in range(23, 29)]


def test_number_of_sql_statements_does_not_grow_with_the_matches(index: Index, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("search.ranking.BLOCK", 10)
    counts = []
    for more in (11, 99):
        index.take(*(post(content="서울")[1] for _ in range(more)))
        with CaptureQueriesContext(connection) as statements:
            assert len(index.found("서울", page_size=5)) == 5
        counts.append(len(statements))
    assert counts[0] == counts[1]


@pytest.mark.parametrize(
    ("query", "field"),
    [
        ({}, "q"),
        ({"q": "a" * 801}, "q"),
        ({"q": "a", "since": "2026-02-30T00:00:00Z"}, "since"),
        ({"q": "a", "until": "2026-03-01T00:00:00"}, "until"),
        ({"q": "a", "cursor": "3-1-1"}, "cursor"),
        ({"q": "a", "sort": "best"}, "sort"),
        ({"q": "a", "board_id": "free"}, "board_id"),
    ],
)
def test_invalid_query_parameter_gets_a_400_that_names_it(query: dict[str, str], field: str) -> None:
    response = Client().get("/v1/search", query)
    assert (response.status_code, [error["field"] for error in response.json()["errors"]]) == (400, [field])


def test_response_reports_whether_the_index_is_building_current_or_behind(index: Index, monkeypatch: pytest.MonkeyPatch) -> None:
    store = index.indexing.store
    assert index.ask("a")["index"] == {"state": "building", "percent": 0, "age_ms": None}
    store.bind(Step(*PARTITIONS[0], 0, 1000), "a topic's id")
    store.skip(Step(*PARTITIONS[0], 1000, 1030))
    store.note_progress({PARTITIONS[0]: Progress(1030, 1100, False), PARTITIONS[1]: Progress(0, 20, False)})
    # 30 of 120 records are read, counting from offset 1000, where the first partition begins.
    assert index.ask("a")["index"] == {"state": "building", "percent": 25, "age_ms": None}
    index.take()
    assert index.ask("a")["index"] == {"state": "current", "percent": 100, "age_ms": 0}
    monkeypatch.setattr("search.positions.now_ms", lambda: NOW_MS + 9000)
    # Progress from a consumer that has not yet noticed a rebuild does not count for the new index.
    store.note_progress({key: Progress(77, 77, True) for key in PARTITIONS})
    assert index.ask("a")["index"] == {"state": "behind", "percent": 100, "age_ms": 9000}


def test_lagging_index_returns_only_results_that_the_other_services_confirm(
    index: Index, monkeypatch: pytest.MonkeyPatch
) -> None:
    kept, edited, moved, gone = (index.write("댓글") for _ in range(4))
    index.take(kept.comment(), kept.comment(), kept.comment())
    index.take(saying(edited.comment(), comment_id="2001"), saying(gone.comment(), comment_id="3001"))
    # What the article and comment services have now: one post is edited ("고침"), one moved and one deleted, and of the comments,
    # 1002 is edited and 1003 deleted.
    state = {"board_id": "1", "writer_id": "5", "title": "댓글", "content": "", "is_emptied": False}
    articles = {kept.article_id: state, edited.article_id: state | {"title": "고침"}, moved.article_id: state | {"board_id": "2"}}
    comments = {"1001": {"content": "댓글"}, "1002": {"content": "고침"}, "2001": {"content": "댓글"}}

    def get(url: str, ids: str) -> dict[str, Any]:
        known = articles if url.endswith("/v1/articles/states") else comments
        return {"items": [known[key] | {"id": key} for key in ids.split(",") if key in known]}

    monkeypatch.setattr("board_rules.reading.lag._neighbours.get", get)
    assert index.ask("댓글")["count"] == 9
    monkeypatch.setattr("search.positions.now_ms", lambda: NOW_MS + selectors.TRUSTED_MS + 1)
    page = index.ask("댓글")
    titles = {hit["comment_id"] or hit["article_id"]: hit["title"]["text"] for hit in page["items"]}
    assert (titles, page["count"]) == ({kept.article_id: "댓글", "1001": "댓글", "2001": "고침"}, 3)
    assert index.ask("댓글", cursor="2-0-0")["count"] == 0


def test_index_that_is_far_behind_gets_a_503_when_results_cannot_be_confirmed(
    index: Index, monkeypatch: pytest.MonkeyPatch
) -> None:
    def get(url: str, ids: str) -> None:
        raise Unavailable(url)

    article = index.write("서울")
    monkeypatch.setattr("board_rules.reading.lag._neighbours.get", get)
    monkeypatch.setattr("search.positions.now_ms", lambda: NOW_MS + selectors.BEHIND_MS)
    assert index.found("서울") == [article.article_id]
    monkeypatch.setattr("search.positions.now_ms", lambda: NOW_MS + selectors.BEHIND_MS + 1)
    assert Client().get("/v1/search", {"q": "서울"}).status_code == 503


def test_a_query_that_finds_nothing_is_tried_without_its_particles(index: Index) -> None:
    """Korean attaches particles (를, 을, 는, 에서) to nouns. `stems` maps each typed query to the one that is used."""
    post = index.write("남산 야경 사진 구합니다", "서울에서 C++ 하고 자전거 타고, 사과 먹고 C 공부. 생산 불가")
    stems = {
        "자전거를": "자전거",
        "서울을": "서울",
        "남산에서": "남산",
        "c++을": "c++",
        "남산에서는?": "남산",
        "사과는": "사과",
        "C를": "C",
    }
    for typed, used in (stems | {'"야경 사진" 서울로': '"야경 사진" 서울'}).items():
        found = index.ask(typed)
        assert (found["query"], found["without_particles"], found["count"]) == (used, True, 1)
        (hit,) = found["items"]
        assert hit["article_id"] == post.article_id and hit["title"]["marks"] + hit["excerpt"]["marks"]
    # These are not retried: one matches as typed, one is quoted, and the rest would not find anything either.
    for typed, count in {"서울에서": 1, '"자전거를"': 0, "산불": 0, "산불이": 0, "산을": 0, "(산을)": 0, "집으로": 0}.items():
        found = index.ask(typed)
        assert (found["query"], found["without_particles"], found["count"]) == (typed, False, count)


@pytest.mark.parametrize("sort", selectors.SORTS)
def test_next_page_keeps_the_query_without_particles(index: Index, sort: str) -> None:
    """ "자전거를" is "자전거" (bicycle) with a particle. A new exact match must not change a running search."""
    older, _ = index.write("자전거"), index.write("자전거")
    cursor = index.ask("자전거를", page_size=1, sort=sort)["next_cursor"]
    exact = index.write("자전거를 팝니다")
    second = index.ask("자전거를", cursor=cursor, sort=sort)
    assert (second["query"], [hit["article_id"] for hit in second["items"]]) == ("자전거", [older.article_id])
    assert index.found("자전거를") == [exact.article_id]


def test_current_index_is_confirmed_as_far_as_possible_while_a_relay_lags(index: Index, monkeypatch: pytest.MonkeyPatch) -> None:
    kept, _deleted = index.write("댓글"), index.write("댓글")
    index.take(kept.comment())
    assert index.ask("댓글")["may_be_stale"] is False

    def get(url: str, ids: str) -> dict[str, Any]:
        if url.endswith("/v1/comments/states"):
            raise Unavailable(url)
        state = {"board_id": "1", "writer_id": "5", "title": "댓글", "content": "", "is_emptied": False}
        return {"items": [{"id": kept.article_id, **state}]}

    monkeypatch.setattr("board_rules.reading.lag._neighbours.get", get)
    monkeypatch.setattr("board_rules.reading.lag.is_behind", lambda lag_ms, *owners: "comment" in owners)
    assert index.found("댓글") == [kept.article_id, "1001"]
    assert index.ask("댓글")["may_be_stale"] is True


@pytest.mark.parametrize("block", [7, 100])
@pytest.mark.parametrize("deletes_unseen", [False, True])
@pytest.mark.full
def test_paging_skips_nothing_while_results_are_deleted(index: Index, monkeypatch, block: int, deletes_unseen: bool) -> None:
    monkeypatch.setattr("search.ranking.BLOCK", block)
    written = [post("서울" if number % 3 else "제목", "서울 " * (1 + number % 4)) for number in range(24)]
    index.take(*(event for _, event in written))
    unseen = {history.article_id: history for history, _ in written}
    cursor = ""
    while cursor is not None:
        page = index.ask("서울", page_size=3, cursor=cursor)
        cursor = page["next_cursor"]
        seen = [unseen.pop(hit["article_id"]) for hit in page["items"]]  # A repeated result raises KeyError.
        index.take(*(history.delete() for history in seen[1:]))
        if deletes_unseen and cursor is not None:
            (next_id,) = index.found("서울", page_size=1, cursor=cursor)
            index.take(unseen.pop(next_id).delete())
    assert unseen == {}


def test_cursor_of_three_numbers_continues_by_rank(index: Index) -> None:
    for count in range(1, 5):
        index.write(content="서울 " * count)
    tier, place, *_ = index.ask("서울", page_size=2)["next_cursor"].split("-")
    assert index.found("서울", cursor=f"{tier}-{place}-2") == index.found("서울")[2:]
