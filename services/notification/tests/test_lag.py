"""What the API serves while the worker's heartbeat is alive, but the events of deletions do not arrive."""

from typing import Any

import pytest
from board_events.topics import PARTITIONS, TOPICS
from noted_versions import Notes, notes
from notification.badge_updater import BadgeUpdater
from notification.freshness import Freshness
from private_reading import reading
from servicekit.consuming.positions import Progress
from servicekit.projections.reads import now_ms

__all__ = ["notes", "reading"]
MINJI, JUN = 1, 2
AT_END = {(topic, number): Progress(7, 7, is_at_end=True) for topic in TOPICS for number in range(PARTITIONS)}


@pytest.fixture(autouse=True)
def _real_freshness(board: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("notification.api.freshness", Freshness())


def report(progress: dict[Any, Progress]) -> None:
    updater = BadgeUpdater()
    updater.record_consumer_progress(progress)
    updater.run_once(set())


def mail_waits(board: Any, comment_id: str) -> bool:
    return board.call_api(MINJI, "post", "notifications/selection", {"causes": [f"comment:{comment_id}"]})["delayed"]


def test_texts_are_confirmed_while_one_partition_is_blocked(board: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    kept, emptied, hidden, uncommented = posts = [board.post(MINJI) for _ in range(4)]
    comment_ids = {post: board.comment(JUN, post) for post in posts}
    board.decide("lock", "article", hidden)
    states = {kept: {"title": "제목"}, emptied: {"title": "-"}, uncommented: {"title": "제목"}}
    states |= {comment_ids[post]: {"content": "댓글"} for post in (kept, emptied)}

    def get(url: str, ids: str) -> dict[str, Any]:
        return {"items": [states[key] | {"id": key} for key in ids.split(",") if key in states]}

    monkeypatch.setattr("board_rules.reading.lag._neighbours.get", get)
    report(AT_END | {("comment-topic", 0): Progress(7, 8, is_at_end=False)})
    lines = [(line["article_id"], line["title"], line["excerpt"]) for line in board.lines(MINJI)]
    assert lines == [(hidden, "", ""), (emptied, "-", "댓글"), (kept, "제목", "댓글")]  # The first is the decision.
    assert board.call_api(MINJI, "get", f"mutes/{hidden}")["title"] == ""
    assert [mail_waits(board, comment_ids[post]) for post in posts] == [False, True, True, True]


def test_without_the_owners_only_a_lagging_list_may_be_stale(board: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    comment_id = board.comment(JUN, board.post(MINJI))
    report(AT_END)
    reported_ms = now_ms()
    for lag_ms, is_stale in ((0, False), (5001, True)):
        monkeypatch.setattr("notification.freshness.now_ms", lambda lag_ms=lag_ms: reported_ms + lag_ms)
        body = board.call_api(MINJI, "get", "notifications")
        assert (body["may_be_stale"], body["items"][0]["title"]) == (is_stale, "제목")
        assert mail_waits(board, comment_id) == is_stale


@pytest.mark.usefixtures("reading")
def test_noted_texts_stay_away_without_the_owners(board: Any, notes: Notes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("board_rules.reading.lag.is_relay_behind", lambda owner: False)
    kept, edited, deleted, with_edited, with_deleted = posts = [board.post(MINJI) for _ in range(5)]
    comment_ids = {post: board.comment(JUN, post) for post in posts}
    report(AT_END)
    notes.add("article.updated", edited, 99)
    notes.add("article.deleted", deleted, 99)
    notes.add("comment.updated", comment_ids[with_edited], 99)
    notes.add("comment.deleted", comment_ids[with_deleted], 99)
    lines = {line["article_id"]: (line["title"], line["excerpt"]) for line in board.lines(MINJI)}
    assert lines == {kept: ("제목", "댓글"), edited: ("", "댓글"), with_edited: ("제목", "")}
    assert board.call_api(MINJI, "get", f"mutes/{deleted}")["title"] == ""
    assert [mail_waits(board, comment_ids[post]) for post in posts] == [False, True, True, True, True]

    notes.has_gap = True
    body = board.call_api(MINJI, "get", "notifications")
    assert (body["delayed"], {(item["title"], item["excerpt"]) for item in body["items"]}) == (True, {(None, None)})
