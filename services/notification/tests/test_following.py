"""Notifications for followers, notices (posts announced to everybody) and reports; private boards; and the mail queue.

`board.now` is the time of the fixture's events; it starts a day ago, so tests advance it to write after a follow.

A notification for many members is first stored as a `Broadcast` row, which the fan-out turns into one row for each member. A
"cause" is what a notification is about, such as `comment:17`.
"""

import threading
from collections import deque
from datetime import timedelta
from typing import Any
from unittest.mock import Mock, patch

import pytest
from board_rules.valkey_names import UNREAD_THREADS, UNSEEN_COUNTS
from django.test import Client
from django.utils import timezone
from notification import badges, fan_out, members, rebuilding
from notification.badge_updater import BadgeUpdater
from notification.models import Broadcast, Follow, Notification, Text
from private_reading import Reading, reading
from service_suite import client_of
from servicekit.envelope import format_time
from servicekit.ids import first_imported_id
from servicekit.rest import service_key
from servicekit.rest.problems import Unavailable

__all__ = ["reading"]
MINJI, JUN, CHULSU = 1, 2, 3


def run_fan_out() -> bool:
    """Run one round of the fan-out, and return whether work remains."""
    return fan_out.make_fan_out().run_once(threading.Event())


def as_web(method: str, path: str, body: Any = None) -> Any:
    """Call an internal route as the web service does. It reports staff and open reports, and fetches and acknowledges mail."""
    send = getattr(Client(headers=service_key.headers()), method)
    response = send(f"/v1/internal/{path}", body, content_type="application/json")
    assert response.status_code in (200, 204), response.content
    return response.json() if response.content else None


def badge(member_id: int) -> int:
    return int(badges.valkey().hget(UNSEEN_COUNTS, str(member_id)) or 0)


def test_writing_in_a_thread_follows_it_until_the_member_unfollows(board: Any) -> None:
    post = board.post(MINJI)
    first = board.comment(JUN, post)
    board.edit_comment(board.comment(CHULSU, post), "edited")
    run_fan_out()
    assert (board.summary(MINJI), board.summary(JUN), board.summary(CHULSU)) == (
        [("comment", 2, False)],
        [("thread", 1, False)],
        [],
    )
    for member in (MINJI, JUN):
        assert board.call_api(member, "get", f"follows/articles/{post}")["following"]
        assert not board.call_api(member, "delete", f"follows/articles/{post}")["following"]
    board.now = timezone.now()
    board.comment(CHULSU, post)
    board.comment(CHULSU, post, parent=first)
    run_fan_out()
    assert (board.unseen(MINJI), board.summary(JUN)) == (2, [("reply", 1, False), ("thread", 1, False)])


@pytest.mark.parametrize(("had_unfollowed", "unseen"), [(False, 1), (True, 0)])
def test_a_writer_who_follows_before_the_fan_out_keeps_what_was_due(board: Any, had_unfollowed: bool, unseen: int) -> None:
    post = board.post(MINJI)
    board.comment(JUN, post)
    if had_unfollowed:
        board.call_api(JUN, "delete", f"follows/articles/{post}")
    board.comment(CHULSU, post)
    board.call_api(JUN, "put", f"follows/articles/{post}")
    run_fan_out()
    assert board.unseen(JUN) == unseen


def test_followers_are_notified_once_despite_an_edit_a_republish_and_a_rebuild(board: Any) -> None:
    old = board.post(MINJI)
    for path in ("boards/1", f"articles/{old}"):
        board.call_api(JUN, "put", f"follows/{path}")
    board.now = timezone.now()
    post = board.post(MINJI)
    comment = board.comment(MINJI, old)
    run_fan_out()
    assert board.summary(JUN) == [("thread", 1, False), ("post", 1, False)] and badge(JUN) == 2
    queued = as_web("get", "mail")["items"]
    assert [item["cause"] for item in queued] == [f"article:{post}", f"comment:{comment}"]
    as_web("post", "mail", {"ids": [item["id"] for item in queued]})
    board.edit_comment(comment, "@jun")
    board.deliver(board.republished(board.log))
    rebuilding.apply(list(board.log))
    run_fan_out()
    assert board.summary(JUN) == [("mention", 1, False), ("post", 1, False)] and as_web("get", "mail")["items"] == []
    assert [(item["article_id"], item["board_id"]) for item in board.call_api(JUN, "get", "follows")["items"]] == [
        (old, None),
        (None, "1"),
    ]
    board.leave(JUN)
    assert not Follow.objects.exists() and not Broadcast.objects.exists()


def test_each_kind_of_broadcast_wakes_the_fan_out(board: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    post = board.post(MINJI)
    board.comment(JUN, post)
    monkeypatch.setattr("servicekit.outbox.idling._idling.wake", wake := Mock())
    board.comment(CHULSU, post)
    assert wake.call_count == 1
    client_of(MINJI, staff=True).put(f"/v1/notices/{post}")
    assert wake.call_count == 2


def test_notice_reaches_every_member_once_and_does_not_delay_other_notifications(
    board: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fan_out, "RECIPIENTS_PER_TRANSACTION", 3)
    # Mails to more recipients than this are bulk, and wait behind personal ones.
    monkeypatch.setattr(fan_out, "PERSONAL_MAX", 2)
    for number in range(10, 18):
        board.join(number, f"user{number}")
    post, staff, notices = board.post(MINJI), client_of(MINJI, staff=True), Notification.objects.filter(kind="notice")
    assert client_of(JUN).put(f"/v1/notices/{post}").status_code == 403 and staff.put("/v1/notices/5").status_code == 409
    assert staff.put(f"/v1/notices/{post}").json() == {"announced": True} and run_fan_out()
    board.comment(JUN, post)
    board.comment(MINJI, post)
    assert run_fan_out() and notices.count() == 6 and ("thread", 1, False) in board.summary(JUN)
    assert [item["is_bulk"] for item in as_web("get", "mail")["items"]] == [False] * 2 + [True] * 6
    while run_fan_out():
        pass
    staff.put(f"/v1/notices/{post}")
    # Announcing again has notified nobody twice: there are ten members besides the announcer.
    assert not run_fan_out() and notices.count() == 10
    members.erase_member(MINJI)
    assert Broadcast.objects.get().actor_id == 0


def test_staff_are_notified_of_a_report_while_it_is_open(board: Any) -> None:
    state = {"user_ids": ["1"], "reports": [{"id": "7", "created_at": timezone.now().isoformat()}]}
    for _ in range(2):
        as_web("put", "staff", state)
    (line,) = client_of(MINJI, staff=True).get("/v1/notifications").json()["items"]
    assert (line["kind"], line["count"], badge(MINJI), board.lines(MINJI)) == ("report", 1, 1, [])
    assert len(as_web("get", "mail")["items"]) == 1
    as_web("put", "staff", state | {"reports": []})
    assert badge(MINJI) == 0
    for client in (client_of(MINJI, staff=True), Client(headers={service_key.HEADER: "wrong"})):
        assert {client.get("/v1/internal/mail").status_code, client.put("/v1/internal/staff").status_code} <= {401, 403}


def test_reading_a_page_of_a_thread_marks_its_notifications_as_read(board: Any) -> None:
    post = board.post(MINJI)
    first, _ = board.comment(JUN, post), board.comment(JUN, post)
    board.decide("lock", "article", post)
    assert board.call_api(MINJI, "put", f"threads/{post}/read", {"comment_ids": [first]})["unread"] == 2
    # THREADS has a bit filter for each member, in which a post with unread notifications sets bit `id % FILTER_BITS`.
    assert int(badges.valkey().hget(UNREAD_THREADS, "1")) == 1 << int(post) % badges.FILTER_BITS
    assert board.call_api(MINJI, "put", f"threads/{post}/read", {})["unread"] == 1
    assert not badges.valkey().exists(UNREAD_THREADS)


def test_the_badge_of_a_backlog_is_capped_and_exact_below_the_cap(board: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """With more than BACKLOG notifications, the badge stops counting at COUNT_MAX. The API's count stays exact."""
    monkeypatch.setattr(badges, "BACKLOG", 4)
    monkeypatch.setattr(badges, "COUNT_MAX", 2)
    post = board.post(MINJI)
    comments = [board.comment(JUN, post) for _ in range(4)]
    badges.publish_counts([MINJI])
    assert badge(MINJI) == 4
    board.comment(JUN, post)
    badges.publish_counts([MINJI])
    assert (badge(MINJI), board.unseen(MINJI)) == (2, 5)
    assert int(badges.valkey().hget(UNREAD_THREADS, "1")) >> int(post) % badges.FILTER_BITS & 1
    for comment in comments:
        board.remove_comment(comment)
    badges.publish_counts([MINJI])
    assert badge(MINJI) == 1


def test_a_post_that_becomes_private_leaves_every_response_and_the_badge(board: Any, reading: Reading) -> None:
    post = board.post(JUN, title="secret")
    selection = {"causes": [f"comment:{board.comment(MINJI, post, 'secret')}"]}
    reading.set(boards={1: "everybody", 2: "staff"}, posts={post: 1})
    board.call_api(JUN, "put", f"follows/articles/{post}")
    (line,) = board.call_api(JUN, "post", "notifications/selection", selection)["items"]
    assert line["title"] == "secret" and badge(JUN) == 1
    # The post moves to the staff's board, so only the decision about the move is left to see.
    reading.set(posts={post: 2})
    board.decide("move", "article", post)
    for path in ("notifications", "notifications/all", "follows", f"mutes/{post}"):
        assert "secret" not in str(board.call_api(JUN, "get", path))
    assert board.call_api(JUN, "post", "notifications/selection", selection)["items"] == []
    assert client_of(JUN).put(f"/v1/notifications/{line['id']}/read").status_code == 404
    BadgeUpdater().run_once(set())
    assert (board.summary(JUN), board.unseen(JUN), badge(JUN)) == ([("decision", 1, False)], 1, 1)
    # As staff, JUN may read the post again.
    as_web("put", "staff", {"user_ids": ["2"], "reports": []})
    assert badge(JUN) == 2


def test_selection_for_a_mail_does_not_look_up_unrelated_posts(board: Any, reading: Reading) -> None:
    post = board.post(MINJI)
    board.comment(JUN, post)
    reading.set(boards={1: "everybody", 2: "staff"}, posts={post: 1})
    assert board.call_api(MINJI, "post", "notifications/selection", {"causes": ["comment:0"]})["items"] == []
    assert "reading/articles" not in reading.asked


def test_fan_out_notifies_only_followers_who_may_read_and_waits_for_the_policy(board: Any, reading: Reading) -> None:
    reading.set(boards={1: "staff"})
    as_web("put", "staff", {"user_ids": ["1", "2"], "reports": []})
    for member in (JUN, CHULSU):
        board.call_api(member, "put", "follows/boards/1")
    board.now = timezone.now()
    reading.set(posts={board.post(MINJI): 1})
    reading.is_down = True
    with pytest.raises(Unavailable):
        run_fan_out()
    reading.is_down = False
    reading.set()
    run_fan_out()
    assert list(Notification.objects.values_list("recipient_id", flat=True)) == [JUN]


COMMITTEE, LOUNGE = 1, 2  # The ids of the staff's board and of the members' board.


def collect_mail() -> list[tuple[int, str]]:
    """Run the fan-out, collect the mail queue as the web service does, and return each mail's recipient and kind of cause."""
    run_fan_out()
    queued = as_web("get", "mail")["items"]
    as_web("post", "mail", {"ids": [item["id"] for item in queued]})
    return sorted((int(item["user_id"]), item["cause"].partition(":")[0]) for item in queued)


def prepare_for_staff(board: Any, reading: Reading, content: str = "본문") -> str:
    """MINJI, who is staff, writes on the staff's board. JUN follows the members' board."""
    reading.set(boards={COMMITTEE: "staff", LOUNGE: "members"})
    as_web("put", "staff", {"user_ids": [str(MINJI)], "reports": []})
    board.call_api(JUN, "put", f"follows/boards/{LOUNGE}")
    board.now = timezone.now()
    post: str = board.post(MINJI, content)
    reading.set(posts={post: COMMITTEE})
    return post


def move(board: Any, reading: Reading, post: str, board_id: int) -> None:
    """Move a post but leave the cached reading policy in place, as in a worker, which is not told of policy changes."""
    reading.posts[int(post)] = board_id
    reading.revision += 1
    board.move_post(post, board_id)


@pytest.mark.parametrize("is_row_of_earlier_release", [False, True])
@pytest.mark.full
def test_a_moved_post_reaches_followers_and_mentioned_members_once(
    board: Any, reading: Reading, is_row_of_earlier_release: bool
) -> None:
    post = prepare_for_staff(board, reading, "@철수 please check")
    if is_row_of_earlier_release:
        Text.objects.update(board_id=None)
    assert collect_mail() == []
    board.call_api(CHULSU, "post", "notifications/read", {})
    move(board, reading, post, LOUNGE)
    assert collect_mail() == [(JUN, "article"), (CHULSU, "article")]
    assert (board.summary(JUN), board.summary(CHULSU)) == ([("post", 1, False)], [("mention", 1, False)])
    for board_id in (COMMITTEE, LOUNGE):
        move(board, reading, post, board_id)
        assert collect_mail() == []
    board.deliver(board.republished(board.log))
    rebuilding.apply(list(board.log))
    assert collect_mail() == [] and Notification.objects.count() == 2


def test_a_mention_is_mailed_as_new_when_its_post_is_moved_a_week_later(board: Any, reading: Reading) -> None:
    post = prepare_for_staff(board, reading)
    board.comment(MINJI, post, "ask @철수")
    assert collect_mail() == []
    Notification.objects.update(at=timezone.now() - timedelta(days=7))
    move(board, reading, post, LOUNGE)
    (queued,) = as_web("get", "mail")["items"]
    assert queued["user_id"] == str(CHULSU) and queued["created_at"] == format_time(board.now)


def test_a_moved_post_of_an_archive_notifies_no_follower_but_releases_a_new_mention(board: Any, reading: Reading) -> None:
    now = timezone.now()
    with patch.object(board, "_time", return_value=(str(first_imported_id(now)), format_time(now))):
        post = prepare_for_staff(board, reading)
    board.comment(MINJI, post, "ask @철수")
    assert collect_mail() == []
    move(board, reading, post, LOUNGE)
    assert collect_mail() == [(CHULSU, "comment")]


@pytest.mark.parametrize("is_board_widened", [False, True])
@pytest.mark.full
def test_a_notice_can_be_repeated_for_those_who_could_not_read_it(board: Any, reading: Reading, is_board_widened: bool) -> None:
    post, staff = prepare_for_staff(board, reading), client_of(MINJI, staff=True)
    as_web("put", "staff", {"user_ids": [str(MINJI), str(JUN)], "reports": []})
    board.call_api(JUN, "delete", f"follows/boards/{LOUNGE}")
    staff.put(f"/v1/notices/{post}")
    assert collect_mail() == [(JUN, "notice")] and staff.get(f"/v1/notices/{post}").json() == {"announced": True}
    if is_board_widened:
        reading.set(boards={COMMITTEE: "members"})
    else:
        move(board, reading, post, LOUNGE)
    assert collect_mail() == [] and staff.get(f"/v1/notices/{post}").json() == {"announced": False}
    assert staff.put(f"/v1/notices/{post}").json() == {"announced": True} and collect_mail() == [(CHULSU, "notice")]
    board.join(10, "newcomer", at=timezone.now())
    assert staff.put(f"/v1/notices/{post}").json() == {"announced": True} and collect_mail() == []


def test_opening_a_board_to_members_or_editing_a_post_mails_no_old_posts(board: Any, reading: Reading) -> None:
    post = prepare_for_staff(board, reading, "@철수")
    board.call_api(JUN, "put", f"follows/boards/{COMMITTEE}")
    assert collect_mail() == []
    reading.set(boards={COMMITTEE: "members"})
    board.edit_post(post, title="edited")
    board.deliver(board.republished(board.log))
    assert collect_mail() == [] and (board.summary(JUN), board.summary(CHULSU)) == ([], [("mention", 1, False)])


def test_staff_are_notified_of_an_applicant_until_somebody_decides(board: Any) -> None:
    state = {"user_ids": ["1"], "reports": [], "applicants": [{"id": "7", "created_at": timezone.now().isoformat()}]}
    for _ in range(2):
        as_web("put", "staff", state)
    (line,) = client_of(MINJI, staff=True).get("/v1/notifications").json()["items"]
    assert (line["kind"], badge(MINJI), board.lines(MINJI), collect_mail()) == ("applicant", 1, [], [(MINJI, "applicant")])
    as_web("put", "staff", state | {"applicants": []})
    assert badge(MINJI) == 0


def test_ungrouped_selection_lists_each_comment_and_a_busy_post_displaces_no_other(
    board: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("notification.api.MAIL_ENTRIES_MAX", 3)
    quiet, busy = board.post(MINJI), board.post(MINJI)
    causes = [f"comment:{board.comment(JUN, post)}" for post in (quiet, busy, busy, busy)]
    found = board.call_api(MINJI, "post", "notifications/selection", {"causes": causes, "folded": False})
    assert ([item["cause"] for item in found["items"]], found["unread"]) == (causes[:3], 4)


def test_a_broadcast_that_is_restarted_after_it_was_read_is_not_deleted(board: Any) -> None:
    post = board.post(MINJI)
    board.comment(JUN, post)
    board.comment(CHULSU, post)
    outdated = Broadcast.objects.latest("at")
    restarted = Broadcast.objects.filter(pk=outdated.pk)
    restarted.update(at=outdated.at + timedelta(seconds=1))
    assert fan_out._advance(deque([outdated]), {int(post)}) == []
    assert restarted.exists()
