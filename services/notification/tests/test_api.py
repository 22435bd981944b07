"""The notification REST API, and the badges (each member's count of unseen notifications) that are kept in Valkey.

A post's default title is "제목", and a comment's default text "댓글".

A notification is "seen" once the member has opened the list, and "read" once they have followed it.
`BadgeUpdater.run_once(member_ids)` is one round of the worker's thread that writes badges, and `changed_members.take(0)` returns
the members whose badges are due.
"""

import logging
import math
from typing import Any
from unittest import mock

import pytest
from board_rules.valkey_names import UNSEEN_COUNTS
from django.test import Client
from django.utils import timezone
from notification import badges, selectors, services
from notification.badge_updater import BadgeUpdater
from notification.freshness import Freshness
from notification.valkey_names import ALIVE
from redis import ResponseError
from service_suite import NOBODY, client_of
from servicekit.consuming.positions import Progress
from servicekit.rest.problems import Unavailable

MINJI, JUN, CHULSU = 1, 2, 3


def test_comments_on_one_post_are_grouped_until_the_group_is_read(board: Any) -> None:
    post = board.post(MINJI)
    comments = [board.comment(writer, post, f"댓글 {number}") for number, writer in enumerate((JUN, CHULSU, JUN))]
    (line,) = board.lines(MINJI)
    assert (line["count"], line["actor_count"], line["actor_id"], line["excerpt"], line["title"]) == (3, 2, "2", "댓글 2", "제목")
    board.comment(CHULSU, post)
    assert board.call_api(MINJI, "put", f"notifications/{line['id']}/read")["first_comment_id"] == comments[0]
    assert board.summary(MINJI) == [("comment", 1, False), ("comment", 3, True)]


def test_marking_as_seen_leaves_them_unread_and_skips_later_notifications(board: Any) -> None:
    post = board.post(MINJI)
    board.comment(JUN, post)
    up_to = board.call_api(MINJI, "get", "notifications")["up_to"]
    board.comment(JUN, post)
    counts = board.call_api(MINJI, "post", "notifications/seen", {"up_to": up_to})
    assert (counts["unseen"], counts["unread"]) == (1, 2)
    counts = board.call_api(MINJI, "post", "notifications/read", {})
    assert (counts["unseen"], counts["unread"]) == (0, 0)


def test_paging_returns_each_group_once_with_unread_ones_first(board: Any) -> None:
    posts = [board.post(MINJI) for _ in range(5)]
    for post in posts * 2:
        board.comment(JUN, post)
    for line in board.lines(MINJI)[:2]:
        board.call_api(MINJI, "put", f"notifications/{line['id']}/read")
    found, cursor = [], ""
    while cursor is not None:
        page = board.call_api(MINJI, "get", "notifications", page_size=2, cursor=cursor)
        found, cursor = found + [line["article_id"] for line in page["items"]], page["next_cursor"]
    assert found == [posts[number] for number in (2, 1, 0, 4, 3)]


def test_mute_silences_new_comments_and_mentions_but_not_decisions(board: Any) -> None:
    post, other = board.post(MINJI), board.post(MINJI)
    assert board.call_api(MINJI, "put", f"mutes/{post}")["muted"]
    board.comment(JUN, post, "written before, and late")
    # The fake clock was a day behind. Move it past the time of the mute, so that later comments are muted.
    board.now += 2 * (timezone.now() - board.now)
    board.comment(JUN, post, "@민지")
    board.comment(JUN, other)
    board.decide("lock", "article", post)
    assert [item["title"] for item in board.call_api(MINJI, "get", "mutes")["items"]] == ["제목"]
    assert not board.call_api(MINJI, "delete", f"mutes/{post}")["muted"]
    # Sending all events again must not bring back what was muted.
    board.deliver(board.republished(board.log))
    assert [(line["kind"], line["article_id"]) for line in board.lines(MINJI)] == [
        ("decision", post),
        ("comment", other),
        ("comment", post),
    ]


def test_mute_beyond_the_limit_gets_a_409(board: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(services, "MUTES_MAX", 1)
    assert [client_of(MINJI).put(f"/v1/mutes/{article_id}").status_code for article_id in (5, 5, 6)] == [200, 200, 409]


def test_block_hides_a_persons_notifications_and_unblocking_adds_no_unseen_ones(board: Any) -> None:
    post = board.post(MINJI)
    board.comment(JUN, post)
    board.set_blocks(MINJI, ["2"])
    board.comment(CHULSU, post, "@jun")
    board.comment(JUN, post, "@민지 @철수")
    assert (board.summary(MINJI), board.unseen(MINJI), board.unseen(CHULSU)) == ([("comment", 1, False)], 1, 1)
    board.set_blocks(MINJI, [])
    assert board.unseen(MINJI) == 1


def test_members_cannot_read_or_mark_the_notifications_of_others(board: Any) -> None:
    board.comment(JUN, board.post(MINJI))
    (line,) = board.lines(MINJI)
    assert client_of(JUN, staff=True).put(f"/v1/notifications/{line['id']}/read").status_code == 404
    board.call_api(JUN, "post", "notifications/read", {"up_to": line["id"]})
    assert (board.lines(JUN), board.unseen(MINJI)) == ([], 1)
    paths = ("notifications", "notifications/all", "notifications/count", "mutes", "mutes/1")
    assert {Client().get(f"/v1/{path}").status_code for path in paths} == {401}


@pytest.mark.parametrize(("cursor", "status"), [("2-1-1", 400), ("x", 400), (f"1-{'9' * 14}-{'9' * 18}", 200)])
def test_malformed_cursor_gets_a_400_and_the_largest_one_is_accepted(board: Any, cursor: str, status: int) -> None:
    assert client_of(MINJI).get("/v1/notifications", {"cursor": cursor}).status_code == status


def test_openapi_document_is_valid_and_has_every_path() -> None:
    from drf_spectacular.drainage import GENERATOR_STATS
    from drf_spectacular.generators import SchemaGenerator
    from drf_spectacular.validation import validate_schema
    from notification.urls import urlpatterns

    document = SchemaGenerator().get_schema(request=None, public=True)
    validate_schema(document)
    assert len(document["paths"]) == len(urlpatterns) and not GENERATOR_STATS


def published_counts() -> dict[int, int]:
    return {int(member_id): int(count) for member_id, count in badges.valkey().hgetall(UNSEEN_COUNTS).items()}


def test_valkey_has_the_counts_after_every_change(board: Any) -> None:
    updater, post = BadgeUpdater(), board.post(MINJI)
    updater.run_once(set())
    comment = board.comment(JUN, post, "@철수")
    for change, expected in (
        (lambda: None, {MINJI: 1, CHULSU: 1}),
        (lambda: board.remove_post(post, hidden=True), {}),
        (lambda: board.edit_post(post), {MINJI: 1, CHULSU: 1}),
        (lambda: board.edit_comment(comment, "nobody"), {MINJI: 1}),
        (lambda: board.remove_comment(comment), {}),
        (lambda: board.restore_comment(comment), {MINJI: 1, CHULSU: 1}),
        (lambda: board.call_api(CHULSU, "post", "notifications/seen", {}), {MINJI: 1}),
        (lambda: board.leave(JUN), {}),
    ):
        change()
        updater.run_once(badges.changed_members.take(0))
        assert published_counts() == expected


def test_responses_are_marked_delayed_and_have_no_texts_while_the_worker_lags(board: Any) -> None:
    board.comment(JUN, board.post(MINJI))
    updater = BadgeUpdater()

    def shown() -> tuple[bool, str, str]:
        found = board.call_api(MINJI, "get", "notifications")
        return found["delayed"], found["items"][0]["title"], found["items"][0]["excerpt"]

    # The consumer's offset and the log's end. The first pair is what a consumer reports before its first fetch.
    for position, end, is_delayed in ((7, 7, True), (7, 5000, True), (4990, 5000, False), (5000, 5000, False)):
        updater.record_consumer_progress({("topic", 0): Progress(position, end, is_at_end=False)})
        updater.run_once(set())
        assert shown() == ((True, None, None) if is_delayed else (False, "제목", "댓글"))
    (line,) = board.lines(MINJI)
    badges.valkey().delete(ALIVE)  # The worker's heartbeat is gone.
    assert shown() == (True, None, None)
    responses = [
        board.call_api(MINJI, "put", path) for path in (f"mutes/{line['article_id']}", f"notifications/{line['id']}/read")
    ]
    responses += [board.call_api(MINJI, "get", path)["items"][0] for path in ("mutes", "notifications/all")]
    assert {response.get(name) for response in responses for name in ("title", "excerpt")} == {None}


def test_badges_are_corrected_after_a_valkey_outage(board: Any, settings: Any) -> None:
    updater, url = BadgeUpdater(), settings.VALKEY_URL
    updater.run_once(set())
    badges.valkey().hset(UNSEEN_COUNTS, str(CHULSU), "5")  # A wrong count.
    settings.VALKEY_URL = f"redis://{NOBODY}/0"  # Nothing listens at this address.
    board.comment(JUN, board.post(MINJI))
    updater.run_once(badges.changed_members.take(0))
    assert updater.warning() is not None and board.call_api(JUN, "post", "notifications/seen", {})["unseen"] == 0
    settings.VALKEY_URL = url
    updater.run_once(set())
    assert (published_counts(), updater.warning()) == ({MINJI: 1}, None)


def test_a_key_of_the_wrong_type_is_logged_as_an_error(board: Any, caplog: pytest.LogCaptureFixture) -> None:
    board.comment(JUN, board.post(MINJI))
    badges.valkey().set("notification:unseen", "not a hash")
    BadgeUpdater().run_once({MINJI})
    assert board.call_api(MINJI, "post", "notifications/seen", {})["unseen"] == 0
    errors = [record.exc_text for record in caplog.records if record.levelname == "ERROR"]
    assert ["WRONGTYPE" in error for error in errors] == [True, True]


@pytest.mark.parametrize(("key", "ask"), [("alive", badges.is_delayed), ("ends", Freshness().is_behind)], ids=["alive", "ends"])
def test_a_key_of_the_wrong_type_is_not_taken_for_lag(board: Any, key: str, ask: Any) -> None:
    badges.valkey().delete(f"notification:{key}")
    badges.valkey().rpush(f"notification:{key}", "")
    with pytest.raises(ResponseError, match="WRONGTYPE"):
        ask()


def test_waiting_for_the_article_service_is_a_warning_only_after_the_start(board: Any, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, "notification.badge_updater")
    updater = BadgeUpdater()
    for _ in range(2):
        with mock.patch("notification.badge_updater.lease.scope", side_effect=Unavailable("no answer")):
            updater._heartbeat_at = -math.inf
            updater.run_once(set())
        updater.run_once(set())
    assert [record.levelname for record in caplog.records if "badges are not" in record.getMessage()] == ["INFO", "WARNING"]


def test_a_slow_count_does_not_replace_a_later_one(board: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    board.comment(JUN, board.post(MINJI))
    count = selectors.unread_totals

    def overtaken(member_ids: Any) -> Any:
        """Count, and let the member see the notification (which publishes a newer count) before the result is returned."""
        found = count(member_ids)
        monkeypatch.setattr(selectors, "unread_totals", count)
        board.call_api(MINJI, "post", "notifications/seen", {})
        return found

    monkeypatch.setattr(selectors, "unread_totals", overtaken)
    badges.publish_counts([MINJI])
    assert published_counts() == {}


def test_title_of_a_blocked_writers_post_is_left_out(board: Any) -> None:
    post = board.post(JUN)
    board.comment(CHULSU, post, "@민지")
    board.call_api(MINJI, "put", f"mutes/{post}")
    for blocked, title in ((["2"], ""), ([], "제목")):
        board.set_blocks(MINJI, blocked)
        found = [
            *board.lines(MINJI),
            *board.call_api(MINJI, "get", "mutes")["items"],
            board.call_api(MINJI, "get", f"mutes/{post}"),
        ]
        assert [(item["title"], item["article_blocked"]) for item in found] == [(title, bool(blocked))] * 3


def test_only_the_event_says_that_a_post_is_emptied(board: Any) -> None:
    post = board.post(MINJI)
    board.comment(JUN, post)
    for changes in ({}, {"is_emptied": True}, {}):
        board.edit_post(post, title="[deleted]", content="", **changes)
        assert [line["article_emptied"] for line in board.lines(MINJI)] == [bool(changes)]
