"""Tests of `ProduceWaiters`, the acks=all requests that wait for the high watermark: each is answered once, or times out.

`add(end offset, deadline_ms, callback)` registers a request. `advance(high watermark, code)` answers those that are committed,
`expire(now_ms)` those that are overdue, and `fail(code)` all of them.
"""

import pytest
from tinykraft.replication.waiting import ProduceWaiters
from tinykraft_wire.protocol.errors import ErrorCode

NONE, TIMED_OUT, NOT_LEADER = ErrorCode.NONE, ErrorCode.REQUEST_TIMED_OUT, ErrorCode.NOT_LEADER_OR_FOLLOWER


class WaitingRequests:
    """Three waiting requests with end offsets 2, 4 and 4, and deadlines at 10, 30 and 20 ms. `heard` records responses."""

    def __init__(self) -> None:
        self.waiters = ProduceWaiters()
        self.heard: list[tuple[str, ErrorCode]] = []
        for name, end_offset, deadline_ms in (("a", 2, 10), ("b", 4, 30), ("c", 4, 20)):
            self.add(name, end_offset, deadline_ms)

    def add(self, name: str, end_offset: int, deadline_ms: int) -> None:
        self.waiters.add(end_offset, deadline_ms, lambda code: self.heard.append((name, code)))


def test_requests_below_the_high_watermark_are_answered_in_order() -> None:
    requests = WaitingRequests()
    requests.waiters.advance(1, NONE)
    assert requests.heard == []
    requests.waiters.advance(2, NONE)
    assert requests.heard == [("a", NONE)]
    requests.waiters.advance(9, NONE)
    assert requests.heard == [("a", NONE), ("b", NONE), ("c", NONE)]
    assert len(requests.waiters) == 0


def test_requests_past_their_deadline_time_out() -> None:
    requests = WaitingRequests()
    requests.waiters.expire(9)
    assert requests.heard == []
    requests.waiters.expire(20)
    assert requests.heard == [("a", TIMED_OUT), ("c", TIMED_OUT)]
    requests.waiters.advance(4, NONE)
    assert requests.heard[2:] == [("b", NONE)]


def test_failure_answers_every_request_once() -> None:
    requests = WaitingRequests()
    requests.waiters.fail(NOT_LEADER)
    requests.waiters.fail(NOT_LEADER)
    assert requests.heard == [("a", NOT_LEADER), ("b", NOT_LEADER), ("c", NOT_LEADER)]


@pytest.mark.parametrize("others", ["fail", "expire"])
def test_callback_may_fail_or_expire_the_other_requests(others: str) -> None:
    """Each request is still answered once."""
    requests = WaitingRequests()
    waiters = ProduceWaiters()

    def first(code: ErrorCode) -> None:
        requests.heard.append(("first", code))
        waiters.fail(NOT_LEADER) if others == "fail" else waiters.expire(10)

    waiters.add(1, 99, first)
    waiters.add(1, 10, lambda code: requests.heard.append(("second", code)))
    waiters.advance(1, NONE)
    assert requests.heard == [("first", NONE), ("second", NOT_LEADER if others == "fail" else TIMED_OUT)]
    assert len(waiters) == 0


def test_callback_may_add_a_new_request() -> None:
    """The next produce of a connection runs when the one before it is answered."""
    requests = WaitingRequests()
    requests.waiters.add(4, 99, lambda code: requests.add("next", 6, 99))
    requests.waiters.advance(4, NONE)
    assert [name for name, _ in requests.heard] == ["a", "b", "c"]
    assert len(requests.waiters) == 1
    requests.waiters.add(6, 5, lambda code: requests.add("last", 8, 1))
    requests.waiters.expire(50)
    assert len(requests.waiters) == 2, "a request added by a callback must wait for the next call"
    requests.waiters.add(8, 99, lambda code: requests.add("after", 8, 99))
    requests.waiters.fail(NOT_LEADER)
    assert [name for name, _ in requests.heard] == ["a", "b", "c", "next", "last"]
    assert len(requests.waiters) == 1
