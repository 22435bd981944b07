"""A batch of events gives the same rows as one event at a time, and leaves nothing behind when it fails."""

import threading
from dataclasses import replace
from itertools import pairwise
from typing import Any

import pytest
from django.apps import apps
from django.db import transaction
from hypothesis import given, settings
from hypothesis import strategies as st
from notification.fan_out import FanOut
from notification.models import Follow, Mute

MINJI, JUN, CHULSU = 1, 2, 3


def publish_varied_events(board: Any) -> None:
    board.join(4, "ann")
    post, other = board.post(MINJI, "@ann"), board.post(CHULSU)
    Mute.objects.create(member_id=MINJI, article_id=post, since=board.now)
    Follow.objects.create(member_id=JUN, subject="board:2", is_following=True, since=board.now)
    first = board.comment(JUN, post)
    board.comment(CHULSU, post, parent=first)
    board.rename(4, "kim")
    board.edit_comment(first, "@kim")
    spam = board.comment(4, post)
    board.remove_comment(spam)
    board.decide("hide", "comment", spam)
    board.move_post(post, 2)
    board.leave(CHULSU)
    board.comment(JUN, other)


def rows_after(board: Any, batches: list[Any]) -> dict[str, list[Any]]:
    """Apply the batches, return all rows without their generated ids, and roll back."""
    with transaction.atomic():
        for batch in batches:
            board.deliver_batch(batch)
        FanOut().run_once(threading.Event())
        tables = {}
        for model in apps.get_app_config("notification").get_models():
            columns = [field.attname for field in model._meta.fields if not field.auto_created]
            tables[model.__name__] = list(model.objects.order_by(*columns).values(*columns))
        transaction.set_rollback(True)
    return tables


@pytest.mark.full
def test_any_split_into_batches_gives_the_same_rows(board: Any) -> None:
    board.is_held, board.log = True, []
    publish_varied_events(board)
    events = board.log + board.log[:1] + board.republished(board.log[1:4])

    @settings(max_examples=6, deadline=None)
    @given(st.permutations(events), st.sets(st.integers(1, len(events) - 1), max_size=5))
    def check(log: list[Any], cuts: set[int]) -> None:
        batches = [log[start:end] for start, end in pairwise([0, *sorted(cuts), len(log)])]
        expected = rows_after(board, [[event] for event in log])
        assert expected["Notification"]
        assert rows_after(board, batches) == expected

    check()


def test_the_members_of_a_failed_batch_are_forgotten(board: Any) -> None:
    post = board.post(MINJI)
    board.is_held, board.log = True, []
    board.leave(MINJI)
    board.comment(JUN, post)
    left, comment = board.log
    with pytest.raises(ValueError, match="never"):
        board.deliver_batch([left, replace(comment, data=comment.data | {"created_at": "never"})])
    board.deliver([comment])
    assert board.summary(MINJI) == [("comment", 1, False)]
