"""Holds the number of SQL statements of an event and of a badge, and that a badge's plain SQL agrees with the ORM's rules."""

import threading
from collections import Counter
from itertools import product

import pytest
from django.db import connection
from django.utils import timezone
from notification import badges, selectors
from notification.fan_out import FanOut
from notification.models import OF_STAFF, Block, Kind, Notification, Staff, Text
from private_reading import reading
from statements import statements_of

__all__ = ["reading"]
MINJI, JUN, BLOCKED = 1, 2, 3


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_statements_of_a_post_a_comment_and_a_badge(board) -> None:
    post = board.post(MINJI)
    operations = lambda: board.post(MINJI), lambda: board.comment(JUN, post), lambda: badges.publish_counts([MINJI, JUN])
    assert [len(statements_of(operation)) for operation in operations] == [11, 15, 2]


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_statements_of_a_batch_and_of_its_fan_out(board) -> None:
    post = board.post(MINJI)
    board.comment(3, post)
    board.is_held, board.log = True, []
    for _ in range(10):
        board.post(MINJI)
        board.comment(JUN, post)
    assert len(statements_of(lambda: board.deliver_batch(board.log))) == 9 + 10 * (4 + 8)
    assert len(statements_of(lambda: FanOut().run_once(threading.Event()))) == 7 + 10 * 2
    assert board.summary(3) == [("thread", 10, False)]


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_comment_in_a_long_thread_costs_what_one_in_a_short_thread_does(board) -> None:
    post = board.post(MINJI)
    board.comment(3, post)

    def steps_of_a_comment() -> int:
        """Count the instructions of SQLite's virtual machine."""
        steps = []
        connection.connection.set_progress_handler(lambda: steps.append(1), 1)
        board.comment(JUN, post)
        FanOut().run_once(threading.Event())
        connection.connection.set_progress_handler(None, 0)
        return len(steps)

    in_short_thread = steps_of_a_comment()
    writer_ids = [MINJI, JUN] * 2000 + list(range(1000, 2000))  # The last ones have no accounts, like imported writers.
    Text.objects.bulk_create(
        Text(key=f"comment:{number}", article_id=post, writer_id=writer_id, created_at=board.now)
        for number, writer_id in enumerate(writer_ids)
    )
    assert steps_of_a_comment() < 1.2 * in_short_thread


@pytest.mark.parametrize("second_board", ["everybody", "staff"])
def test_totals_of_badges_agree_with_the_unread_notifications(board, reading, second_board) -> None:
    """Every combination of what decides whether a notification counts, for a member and for one of staff."""
    reading.set(boards={1: "everybody", 2: second_board}, posts={10: 1, 11: 1, 12: 2})
    Staff.objects.create(id=JUN)
    Block.objects.bulk_create(Block(member_id=member_id, blocked_id=BLOCKED) for member_id in (MINJI, JUN))
    places = [(None, None)]
    for post in (10, 11, 12):
        Text.objects.create(key=f"article:{post}", article_id=post, is_shown=post != 11)
        for is_shown in (True, False):
            comment = Text.objects.create(key=f"comment:{post}{is_shown:d}", article_id=post, is_shown=is_shown)
            places.append((comment.key, f"article:{post}"))
    states = [{}, {"is_seen": True}, {"is_seen": True, "is_read": True}, {"is_muted": True}, {"is_withdrawn": True}]
    states += [{"actor_id": BLOCKED}, {"actor_id": 9}]
    now = timezone.now()
    Notification.objects.bulk_create(
        Notification(recipient_id=member_id, cause=str(number), kind=kind, at=now, text_id=text, article_id=article, **state)
        for number, (member_id, kind, (text, article), state) in enumerate(product((MINJI, JUN), Kind, places, states))
    )
    expected, found = Counter(), Counter()
    for row in selectors.unread([MINJI, JUN]).select_related("text"):
        expected[row.recipient_id, None if row.kind in (Kind.DECISION, *OF_STAFF) else row.text.article_id] += not row.is_seen
    for member_id, article_id, unseen in selectors.unread_totals([MINJI, JUN]):
        found[member_id, article_id] += unseen
    assert found == expected
    assert ((MINJI, 12) in found, (JUN, 12) in found) == (second_board == "everybody", True)
