"""Two workers on PostgreSQL block each other only for related events, and the service's lag state covers all workers.

`has_to_wait(first, second)` runs `second` while the transaction of `first` is open, and returns whether it was blocked.
"""

import threading
from typing import Any

import pytest
from notification import badges
from notification.fan_out import FanOut
from overlapping import has_to_wait

pytestmark = [pytest.mark.ci, pytest.mark.parametrize("database", ["postgresql"], indirect=True)]


def test_related_events_are_serialized_and_notify_once_while_unrelated_ones_do_not_wait(board: Any) -> None:
    def overlap_last_two() -> bool:
        return has_to_wait(lambda: board.deliver(board.log[-2:-1]), lambda: board.deliver(board.log[-1:]))

    board.is_held = True
    # Two posts of one writer are unrelated.
    own = board.post(3)
    board.post(3)
    assert not overlap_last_two()
    # Related pairs: a post and its comment, a comment and a decision about it, and a new member and a mention of them.
    board.comment(2, board.post(1))
    assert overlap_last_two()
    board.decide("hide", "comment", board.comment(3, own))
    assert overlap_last_two()
    board.join(4, "영희")
    board.post(2, "@영희")
    assert overlap_last_two()
    assert [board.summary(member_id) for member_id in (1, 3, 4)] == [
        [(kind, 1, False)] for kind in ("comment", "decision", "mention")
    ]


def test_two_fan_outs_take_turns_and_notify_once(board: Any) -> None:
    def fan_out() -> None:
        FanOut().run_once(threading.Event())

    for post in (board.post(1), board.post(1)):
        board.comment(2, post)
        board.comment(3, post)
    assert has_to_wait(fan_out, fan_out)
    assert board.summary(2) == [("thread", 1, False)] * 2


def test_the_service_is_delayed_while_any_worker_with_partitions_is_behind(board: Any) -> None:
    # Each row has a worker, the state that it reports (empty if it has no partitions), and whether the service is then delayed.
    reports = [("a", badges.BEHIND, True), ("b", badges.CURRENT, True), ("a", badges.CURRENT, False), ("a", b"", False)]
    for worker, state, is_delayed in [*reports, ("b", b"", True)]:
        badges.report_state(worker, state, 600)
        assert badges.is_delayed() == is_delayed
