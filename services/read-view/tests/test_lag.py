"""What read-view serves while its consumer, or the relay of the article service, is behind."""

import time
from collections.abc import Callable
from typing import Any
from unittest.mock import Mock

import pytest
from board_rules.reading import lag
from django.test import Client
from event_histories import History, joined
from fake_owners import FakeOwners
from noted_versions import Notes, notes
from private_reading import Reading, reading
from read_view import results
from servicekit.outbox.watermarks import Watermarks
from servicekit.projections import reads
from servicekit.rest.problems import Unavailable
from servicekit.runtime.circuit_breaker import CircuitBreaker

__all__ = ["notes", "reading"]
KEPT, HIDDEN, DELETED, EMPTIED = IDS = ("101", "102", "103", "104")
BY_IDS = f"articles?ids={','.join(IDS)}"
LISTS = ("articles", "articles?board_id=1&sort=liked&view=short", "writers/5/articles", BY_IDS)
SetLag = Callable[[int, int | None], None]


@pytest.fixture
def set_lag(feed, store, owners: FakeOwners, reading: Reading, notes: Notes, monkeypatch: pytest.MonkeyPatch) -> SetLag:
    """Remove three posts without delivering the events. Return a function that sets the consumer's and the relay's lag."""
    monkeypatch.setattr(lag, "_watermarks", Watermarks())
    feed.deliver(joined("5", "민지"))
    for article_id in IDS:
        history = History(article_id)
        feed.deliver(history.create(title="kept" if article_id == KEPT else "secret"), history.pin(), history.comment())
        owners.know(history)
    owners.histories[HIDDEN].hide()
    owners.histories[DELETED].delete()
    owners.histories[EMPTIED].update(title="-")

    def set_lag(consumer_seconds: int, relay_seconds: int | None) -> None:
        now_ms = reads.now_ms()
        store.mark_ends(results.ALL_PARTITIONS)
        monkeypatch.setattr(reads, "now_ms", lambda: now_ms + 1000 * consumer_seconds)
        if relay_seconds is not None:
            Watermarks().store("article", time.time() - relay_seconds)

    return set_lag


def get(path: str) -> Any:
    return Client().get(f"/v1/{path}").json()


@pytest.mark.parametrize("lags", [(6, 0), (0, 6), (0, None)], ids=["consumer", "relay", "unknown relay"])
def test_removed_texts_are_not_served(set_lag: SetLag, lags: tuple[int, int | None]) -> None:
    set_lag(*lags)
    for path in LISTS:
        body = get(path)
        assert {item["id"]: item["title"] for item in body["items"]} == {KEPT: "kept", EMPTIED: "-"}
        assert (body["total"], body["may_be_stale"]) == (2, False)
        assert "secret" not in str(body)
    assert get(BY_IDS)["deleted"] == [HIDDEN, DELETED]
    assert [Client().get(f"/v1/articles/{article_id}").status_code for article_id in IDS] == [200, 410, 410, 200]
    emptied = get(f"articles/{EMPTIED}")
    assert (emptied["title"], emptied["version"], emptied["writer_name"], emptied["comment_count"]) == ("-", 2, "민지", 1)


def test_current_projection_asks_nobody(set_lag: SetLag, owners: FakeOwners) -> None:
    set_lag(5, 0)
    assert {get(path)["may_be_stale"] for path in (*LISTS, f"articles/{KEPT}")} == {False}
    assert owners.requests == []


def test_reading_goes_on_without_the_owner_and_says_so(set_lag: SetLag, owners: FakeOwners) -> None:
    set_lag(6, 0)
    owners.is_down = True
    assert {get(path)["may_be_stale"] for path in (*LISTS, f"articles/{KEPT}")} == {True}
    assert len(get("articles")["items"]) == len(IDS)
    owners.is_down = False
    assert get("articles")["may_be_stale"] is False


def note_the_removals(notes: Notes) -> None:
    for event_type, article_id in (("article.hidden", HIDDEN), ("article.deleted", DELETED), ("article.updated", EMPTIED)):
        notes.add(event_type, article_id, 2)
    notes.add("article.updated", KEPT, 1)  # The projection has this version.


def statuses() -> list[int]:
    return [Client().get(f"/v1/articles/{article_id}").status_code for article_id in IDS]


def test_noted_removals_are_confirmed_although_nothing_seems_to_lag(set_lag: SetLag, notes: Notes) -> None:
    """So it is just after a stalled relay has sent its backlog."""
    set_lag(0, 0)
    note_the_removals(notes)
    for path in LISTS:
        assert {item["id"]: item["title"] for item in get(path)["items"]} == {KEPT: "kept", EMPTIED: "-"}
        assert "Gateway-Cache-Groups" not in Client().get(f"/v1/{path}")
    assert statuses() == [200, 410, 410, 200]
    assert get(f"articles/{EMPTIED}")["title"] == "-"


@pytest.mark.parametrize("lags", [(0, 0), (6, 0), (0, 6)], ids=["none", "consumer", "relay"])
def test_noted_removals_stay_away_without_the_owner(
    set_lag: SetLag, notes: Notes, owners: FakeOwners, lags: tuple[int, int]
) -> None:
    set_lag(*lags)
    note_the_removals(notes)
    owners.is_down = True
    for path in LISTS:
        body = get(path)
        assert ([item["id"] for item in body["items"]], body["may_be_stale"]) == ([KEPT], True)
        assert "secret" not in str(body)
    assert get(BY_IDS)["deleted"] == [HIDDEN, DELETED]
    assert statuses() == [200, 410, 410, 503]


def test_with_a_gap_in_the_notes_only_confirmed_texts_are_served(set_lag: SetLag, notes: Notes, owners: FakeOwners) -> None:
    set_lag(0, 0)
    notes.has_gap = True
    assert statuses() == [200, 410, 410, 200]
    owners.is_down = True
    assert {*statuses(), *(Client().get(f"/v1/{path}").status_code for path in LISTS)} == {503}


def test_owner_that_times_out_is_not_asked_by_every_reader(set_lag: SetLag, monkeypatch: pytest.MonkeyPatch) -> None:
    set_lag(6, 0)
    request = Mock(side_effect=Unavailable("timed out"))
    monkeypatch.setattr(lag._neighbours, "get", request)
    monkeypatch.setattr(lag, "TIMEOUT_SECONDS", 0)
    monkeypatch.setattr(lag, "_breaker", CircuitBreaker(failures_max=2, open_seconds=3600))
    assert all(get("articles")["may_be_stale"] for _ in range(5))
    assert request.call_count == 2


def test_confirming_reveals_no_text_of_a_private_board(set_lag: SetLag, owners: FakeOwners, reading: Reading) -> None:
    reading.set(boards={1: "everybody", 2: "staff"}, posts=dict.fromkeys(IDS, 1))  # The lease has not learned of the move.
    owners.histories[KEPT].move("2")
    set_lag(6, 0)
    assert [item["id"] for item in get("articles")["items"]] == [EMPTIED]
    assert Client().get(f"/v1/articles/{KEPT}").status_code == 404


def test_article_that_was_handed_over_loses_its_former_writers_name(set_lag: SetLag, owners: FakeOwners) -> None:
    owners.histories[KEPT].update().data["writer_id"] = "6"
    set_lag(6, 0)
    article = get(f"articles/{KEPT}")
    assert (article["writer_id"], article["writer_name"]) == ("6", None)
