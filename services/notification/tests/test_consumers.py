"""Who is told of what, once, whatever the order of events and however often they come."""

import random
from datetime import timedelta
from typing import Any

import pytest
from django.apps import apps
from django.db import transaction
from django.utils import timezone
from notification import rebuilding
from notification.models import RETENTION, Block, Decision, Member, Mention, Mute, Notification, Text
from notification.notifying import MENTIONS_MAX, RECIPIENTS_MAX
from repeats import soak_after

MINJI, JUN, CHULSU = 1, 2, 3


def everything() -> str:
    return repr([list(model.objects.values()) for model in apps.get_app_config("notification").get_models()])


def test_each_is_told_of_a_comment_once_by_the_closest_reason_and_nobody_of_their_own(board: Any) -> None:
    post = board.post(MINJI, "@민지 @철수님 보세요")
    first = board.comment(JUN, post)
    board.comment(MINJI, post)
    board.comment(CHULSU, post, "@jun @민지야 @철수", parent=first)
    assert board.told(MINJI) == [("mention", 1, False), ("comment", 1, False)]
    assert board.told(JUN) == [("reply", 1, False)]
    assert board.told(CHULSU) == [("mention", 1, False)]


def test_an_edit_tells_whom_it_adds_and_nobody_twice(board: Any) -> None:
    post = board.post(MINJI)
    comment = board.comment(MINJI, post, "@jun")
    board.ask(JUN, "post", "notifications/read", {})
    board.edit_comment(comment, "@철수")
    assert (board.told(JUN), board.told(CHULSU)) == ([], [("mention", 1, False)])
    board.edit_comment(comment, "@철수님 @JUN")
    board.edit_post(post, title="@철수에게")
    assert (board.told(JUN), board.told(CHULSU)) == ([("mention", 1, True)], [("mention", 2, False)])


@pytest.mark.full
def test_a_text_tells_a_bounded_number_also_over_its_edits(board: Any) -> None:
    for number in range(30):
        board.join(100 + number, f"user{number}")
    post = board.post(MINJI, " ".join(f"@nobody{number} @user{number}" for number in range(15)))
    assert sorted(Notification.objects.values_list("recipient_id", flat=True)) == list(range(100, 100 + MENTIONS_MAX))
    for first in (10, 20):
        board.edit_post(post, content=" ".join(f"@user{number}" for number in range(first, first + 10)))
    assert Notification.objects.count() == RECIPIENTS_MAX


def test_who_takes_a_name_later_is_not_meant_by_older_texts(board: Any) -> None:
    board.post(MINJI, "@철수 @영희")
    board.leave(CHULSU)
    board.join(4, "철수")
    board.join(5, "영희")
    board.deliver(board.republished(board.log))
    assert not Notification.objects.exists()


def test_decisions_about_my_texts_are_told_without_the_text(board: Any) -> None:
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
    assert "비밀" not in everything()


def test_what_is_hidden_shows_nothing_and_comes_back_as_it_was(board: Any) -> None:
    post = board.post(MINJI, title="비밀 제목")
    comment = board.comment(JUN, post, "비밀 댓글 @철수")
    board.ask(MINJI, "post", "notifications/read", {})
    for hide, restore in (
        (lambda: board.remove_comment(comment), lambda: board.restore_comment(comment)),
        (lambda: board.remove_post(post, hidden=True), lambda: board.edit_post(post)),
    ):
        hide()
        assert (board.lines(MINJI), board.unseen(CHULSU), board.ask(CHULSU, "get", "notifications/all")["items"]) == ([], 0, [])
        restore()
        assert (board.told(MINJI), board.told(CHULSU)) == ([("comment", 1, True)], [("mention", 1, False)])


def test_history_and_imports_are_read_and_what_only_waited_is_not(board: Any) -> None:
    now = timezone.now()
    board.join(4, "old", at=now - 2 * RETENTION)
    post = board.post(4, at=now - 2 * RETENTION)
    board.comment(JUN, post, at=now - RETENTION - timedelta(hours=1))
    board.comment(JUN, post, at=now - timedelta(days=3))
    board.comment(JUN, post, at=now - timedelta(hours=3), id="77")
    board.comment(JUN, post, at=now - timedelta(hours=30))
    assert board.told(4) == [("comment", 1, False), ("comment", 2, True)]


@pytest.mark.parametrize("account_comes_last", [False, True])
def test_what_is_older_than_an_account_is_history_to_it(board: Any, account_comes_last: bool) -> None:
    board.is_held, board.log = True, []
    board.join(4, "moved", at=timezone.now())
    board.comment(JUN, board.post(4))
    board.deliver(board.log[::-1] if account_comes_last else board.log)
    assert board.told(4) == [("comment", 1, True)]


@pytest.mark.parametrize("account_goes_first", [False, True])
def test_nothing_stays_of_somebody_who_has_left(board: Any, account_goes_first: bool) -> None:
    theirs, other = board.post(JUN, title="비밀"), board.post(MINJI)
    board.ask(JUN, "put", f"mutes/{other}")
    board.ask(JUN, "put", "blocks", {"user_ids": ["3"]})
    board.is_held, board.log = True, []
    board.comment(JUN, other, "비밀 @철수")
    board.comment(CHULSU, theirs, parent=board.comment(MINJI, theirs))
    board.leave(JUN)
    board.deliver(board.log[-1:] + board.log[:-1] if account_goes_first else board.log)
    assert [(line["kind"], line["title"]) for line in board.lines(MINJI)] == [("reply", "")]
    assert Notification.objects.count() == 1 and not Mute.objects.exists() and not Block.objects.exists()
    assert "비밀" not in everything() and "jun" not in everything()


def a_day(board: Any) -> None:
    board.join(4, "민지님")
    post, other = board.post(MINJI, "@jun"), board.post(JUN)
    first = board.comment(JUN, post, "@민지님 @철수")
    board.comment(CHULSU, post, parent=first)
    board.edit_comment(first, "@민지님")
    spam = board.comment(CHULSU, other, "@민지야")
    board.remove_comment(spam)
    board.decide("hide", "comment", spam)
    board.decide("move", "article", other)
    board.edit_post(other, title="@철수")


def view(board: Any) -> list[Any]:
    return [[line | {"id": None} for line in board.lines(one)] for one in (MINJI, JUN, CHULSU, 4)]


@pytest.mark.full
@pytest.mark.parametrize("seeds", soak_after(1, [range(3), range(3, 12)]), ids=str)
def test_the_order_of_events_makes_no_difference(board: Any, seeds: range) -> None:
    a_day(board)
    expected = view(board)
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
        assert view(board) == expected, f"seed {seed}"


@pytest.mark.full
def test_redelivery_a_republish_and_a_rebuild_change_nothing(board: Any) -> None:
    a_day(board)
    board.ask(JUN, "post", "notifications/read", {})
    board.ask(MINJI, "post", "notifications/seen", {})
    before = list(Notification.objects.order_by("id").values())
    board.deliver(board.log)
    board.deliver(board.republished(board.log))
    rebuilding.apply(list(board.log))
    assert list(Notification.objects.order_by("id").values()) == before


def test_a_rebuild_follows_a_log_that_has_lost_its_end_and_makes_what_is_missing(board: Any) -> None:
    post = board.post(MINJI, title="first")
    kept = board.comment(JUN, post, "@철수")
    board.ask(MINJI, "post", "notifications/read", {})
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
    assert (board.told(MINJI), board.told(CHULSU)) == ([("comment", 1, True)], [("mention", 1, False)])
    assert "lost" not in everything()
