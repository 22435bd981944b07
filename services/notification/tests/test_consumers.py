"""Which members each event notifies, regardless of the events' order and of duplicates.

`board.republished` copies events with new ids, as when a service sends its whole state again.

A mention may have a Korean suffix (님, 야, 에게) after the name. "비밀" means "secret", and marks texts that must be erased.
"""

import random
from datetime import timedelta
from typing import Any

import pytest
from django.apps import apps
from django.db import transaction
from django.utils import timezone
from notification import rebuilding
from notification.models import RETENTION, Block, Broadcast, Decision, Member, Mention, Mute, Notification, Text
from notification.notifying import MENTIONS_MAX, RECIPIENTS_MAX
from repeats import soak_after
from servicekit.ids import first_imported_id

MINJI, JUN, CHULSU = 1, 2, 3


def all_rows_as_text() -> str:
    return repr([list(model.objects.values()) for model in apps.get_app_config("notification").get_models()])


def test_comment_notifies_each_member_once_with_the_most_specific_kind_and_not_its_writer(board: Any) -> None:
    post = board.post(MINJI, "@민지 @철수님 보세요")
    first = board.comment(JUN, post)
    board.comment(MINJI, post)
    board.comment(CHULSU, post, "@jun @민지야 @철수", parent=first)
    assert board.summary(MINJI) == [("mention", 1, False), ("comment", 1, False)]
    assert board.summary(JUN) == [("reply", 1, False)]
    assert board.summary(CHULSU) == [("mention", 1, False)]


def test_edit_notifies_newly_mentioned_members_and_nobody_twice(board: Any) -> None:
    post = board.post(MINJI)
    comment = board.comment(MINJI, post, "@jun")
    board.call_api(JUN, "post", "notifications/read", {})
    board.edit_comment(comment, "@철수")
    assert (board.summary(JUN), board.summary(CHULSU)) == ([], [("mention", 1, False)])
    board.edit_comment(comment, "@철수님 @JUN")
    board.edit_post(post, title="@철수에게")
    assert (board.summary(JUN), board.summary(CHULSU)) == ([("mention", 1, True)], [("mention", 2, False)])


@pytest.mark.full
def test_recipients_of_a_text_are_limited_across_its_edits(board: Any) -> None:
    for number in range(30):
        board.join(100 + number, f"user{number}")
    post = board.post(MINJI, " ".join(f"@nobody{number} @user{number}" for number in range(15)))
    assert sorted(Notification.objects.values_list("recipient_id", flat=True)) == list(range(100, 100 + MENTIONS_MAX))
    for first in (10, 20):
        board.edit_post(post, content=" ".join(f"@user{number}" for number in range(first, first + 10)))
    assert Notification.objects.count() == RECIPIENTS_MAX


def test_a_correction_keeps_the_writers_mentions_and_adds_none(board: Any) -> None:
    post = board.post(MINJI, "@jun come on Friday")
    comment = board.comment(MINJI, post, "@jun come on Friday")
    board.remove_post(post, hidden=True)
    board.edit_post(post, content="@jun come on Monday with @철수", edited_by_staff=True)
    board.edit_comment(comment, "@jun come on Monday with @철수", edited_by_staff=True)
    board.deliver(board.republished(board.log))
    assert (board.summary(JUN), board.summary(CHULSU)) == ([("mention", 2, False)], [])
    board.edit_comment(comment, "Yes, with @철수")
    assert board.summary(CHULSU) == [("mention", 1, False)]


def test_member_who_takes_a_name_later_is_not_notified_of_older_mentions(board: Any) -> None:
    board.post(MINJI, "@철수 @영희")
    board.leave(CHULSU)
    board.join(4, "철수")
    board.join(5, "영희")
    board.deliver(board.republished(board.log))
    assert not Notification.objects.exists()


def test_mention_of_a_former_name_outlasts_edits_until_it_is_removed(board: Any) -> None:
    post = board.post(MINJI, "@jun come on Friday")
    board.rename(JUN, "Kim")
    for day in ("Monday", "Sunday"):
        board.edit_post(post, content=f"@jun come on {day}")
        assert board.summary(JUN) == [("mention", 1, False)]
    board.edit_post(post, content="@ann come on Sunday")
    assert board.summary(JUN) == []


def test_renamed_member_keeps_their_mentions_and_gets_only_later_ones_of_the_new_name(board: Any) -> None:
    before = board.post(MINJI, "@jun")
    board.post(MINJI, "@kim")
    board.rename(JUN, "Kim")
    board.post(MINJI, "@jun")
    after = board.post(MINJI, "@kim")
    board.deliver(board.republished(board.log))
    assert {line["article_id"] for line in board.lines(JUN)} == {before, after}


def test_moderation_decisions_notify_the_writer_without_keeping_the_text(board: Any) -> None:
    post = board.post(MINJI, title="비밀 제목")
    comment = board.comment(JUN, post, "비밀 댓글")
    board.remove_comment(comment)
    board.decide("hide", "comment", comment)
    board.decide("pin", "article", post, by=MINJI)
    board.decide("lock", "article", post)
    board.remove_post(post)
    board.decide("delete", "article", post)
    board.decide("remove_articles", "user", MINJI)
    board.decide("remove_likes", "user", MINJI)
    assert [line["action"] for line in board.lines(MINJI)] == ["remove_articles", "delete", "lock"]
    (line,) = board.lines(JUN)
    assert (line["action"], line["reason"], line["comment_id"], line["actor_id"]) == ("hide", "광고", comment, None)
    assert "비밀" not in all_rows_as_text()


def test_notifications_of_a_hidden_text_vanish_and_return_with_their_read_state(board: Any) -> None:
    post = board.post(MINJI, title="비밀 제목")
    comment = board.comment(JUN, post, "비밀 댓글 @철수")
    board.call_api(MINJI, "post", "notifications/read", {})
    for hide, restore in (
        (lambda: board.remove_comment(comment), lambda: board.restore_comment(comment)),
        (lambda: board.remove_post(post, hidden=True), lambda: board.edit_post(post)),
    ):
        hide()
        assert (board.lines(MINJI), board.unseen(CHULSU), board.call_api(CHULSU, "get", "notifications/all")["items"]) == (
            [],
            0,
            [],
        )
        restore()
        assert (board.summary(MINJI), board.summary(CHULSU)) == ([("comment", 1, True)], [("mention", 1, False)])


def test_old_and_imported_comments_arrive_as_read_and_delayed_ones_as_unread(board: Any) -> None:
    """The service's database is two days old in these tests."""
    now = timezone.now()
    board.join(4, "old", at=now - 2 * RETENTION)
    post = board.post(4, at=now - 2 * RETENTION)
    board.comment(JUN, post, at=now - RETENTION - timedelta(hours=1))  # Too old: no notification.
    board.comment(JUN, post, at=now - timedelta(days=3))  # From before the service existed: read.
    board.comment(JUN, post, at=now - timedelta(hours=3), id="77")  # Imported, as its id does not encode its time: read.
    board.comment(JUN, post, at=now - timedelta(hours=30))  # Only delayed: unread.
    assert board.summary(4) == [("comment", 1, False), ("comment", 2, True)]


@pytest.mark.parametrize("account_comes_last", [False, True])
def test_comment_from_before_the_recipients_account_arrives_as_read(board: Any, account_comes_last: bool) -> None:
    board.is_held, board.log = True, []
    board.join(4, "moved", at=timezone.now())
    board.comment(JUN, board.post(4))
    board.deliver(board.log[::-1] if account_comes_last else board.log)
    assert board.summary(4) == [("comment", 1, True)]


@pytest.mark.parametrize("account_goes_first", [False, True])
def test_deleting_an_account_erases_its_notifications_settings_and_texts(board: Any, account_goes_first: bool) -> None:
    own_post, other = board.post(JUN, title="비밀"), board.post(MINJI)
    board.call_api(JUN, "put", f"mutes/{other}")
    board.set_blocks(JUN, ["3"])
    board.is_held, board.log = True, []
    board.comment(JUN, other, "비밀 @철수")
    board.comment(CHULSU, own_post, parent=board.comment(MINJI, own_post))
    board.leave(JUN)
    board.deliver(board.log[-1:] + board.log[:-1] if account_goes_first else board.log)
    assert [(line["kind"], line["title"]) for line in board.lines(MINJI)] == [("reply", "")]
    assert Notification.objects.count() == 1 and not Mute.objects.exists() and not Block.objects.exists()
    assert "비밀" not in all_rows_as_text() and "jun" not in all_rows_as_text()


def publish_varied_events(board: Any) -> None:
    board.join(4, "민지님")  # This name is also 민지 with an honorific.
    post, other = board.post(MINJI, "@jun"), board.post(JUN)
    first = board.comment(JUN, post, "@민지님 @철수")
    board.comment(CHULSU, post, parent=first)
    board.edit_comment(first, "@민지님")
    spam = board.comment(CHULSU, other, "@민지야")
    board.remove_comment(spam)
    board.decide("hide", "comment", spam)
    board.decide("move", "article", other)
    board.edit_post(other, title="@철수")


def lists_of_all_members(board: Any) -> list[Any]:
    return [[line | {"id": None} for line in board.lines(member_id)] for member_id in (MINJI, JUN, CHULSU, 4)]


@pytest.mark.full
@pytest.mark.parametrize("seeds", soak_after(1, [range(3), range(3, 12)]), ids=str)
def test_the_order_of_events_makes_no_difference(board: Any, seeds: range) -> None:
    publish_varied_events(board)
    expected = lists_of_all_members(board)
    assert [[line["kind"] for line in lines] for lines in expected] == [
        ["comment"],
        ["decision", "reply", "mention"],
        ["mention", "decision"],
        ["mention"],
    ]
    for seed in seeds:
        with transaction.atomic():
            for model in (Notification, Mention, Decision, Text, Member):
                model.objects.all().delete()
            # Each partition keeps its order; every subject has its own here.
            queues: dict[Any, list[Any]] = {}
            for event in board.republished(board.log):
                queues.setdefault((event.type.split(".")[0], event.subject), []).append(event)
            turns = [key for key, queue in queues.items() for _ in queue]
            random.Random(seed).shuffle(turns)
            board.deliver(queues[key].pop(0) for key in turns)
        assert lists_of_all_members(board) == expected, f"seed {seed}"


@pytest.mark.full
def test_redelivery_a_republish_and_a_rebuild_change_nothing(board: Any) -> None:
    publish_varied_events(board)
    board.call_api(JUN, "post", "notifications/read", {})
    board.call_api(MINJI, "post", "notifications/seen", {})
    before = list(Notification.objects.order_by("id").values())
    board.deliver(board.log)
    board.deliver(board.republished(board.log))
    rebuilding.apply(list(board.log))
    assert list(Notification.objects.order_by("id").values()) == before


def test_rebuild_rewinds_rows_that_are_ahead_of_the_log_and_creates_missing_ones(board: Any) -> None:
    post = board.post(MINJI, title="first")
    kept = board.comment(JUN, post, "@철수")
    board.call_api(MINJI, "post", "notifications/read", {})
    # The log ends here. The following events are applied, but then lost from the log.
    log = list(board.log)
    board.edit_post(post, title="lost")
    board.remove_comment(kept)
    board.comment(CHULSU, post, "lost")
    board.join(4, "lost")
    Notification.objects.filter(recipient_id=CHULSU).delete()
    logged: rebuilding.Versions = {}
    for event in log:
        rebuilding.record_version(logged, event)
    rebuilding.rewind(rebuilding.stored_versions(), logged, forgets_members=True)
    rebuilding.apply(log)
    assert (board.summary(MINJI), board.summary(CHULSU)) == ([("comment", 1, True)], [("mention", 1, False)])
    assert "lost" not in all_rows_as_text()


def test_text_of_an_archive_notifies_nobody_even_if_it_is_recent(board: Any) -> None:
    post = board.post(MINJI)
    board.call_api(CHULSU, "put", f"follows/articles/{post}")
    board.comment(JUN, post, "@철수", at=timezone.now(), id=str(first_imported_id(timezone.now())))
    board.deliver(board.republished(board.log))
    assert not Notification.objects.exists() and not Broadcast.objects.filter(cause__startswith="comment").exists()


def test_member_who_takes_over_an_imported_post_gets_its_comments_and_decisions(board: Any) -> None:
    post = board.post(first_imported_id(timezone.now()))
    board.comment(JUN, post)
    board.decide("lock", "article", post)
    board.edit_post(post, writer_id=str(MINJI))
    board.deliver(board.log)  # The old writer's event comes again.
    assert board.summary(MINJI) == [("comment", 1, False), ("decision", 1, True)]
