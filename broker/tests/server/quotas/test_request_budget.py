"""Unit tests of the memory budget for large requests: it stays bounded, is fair, and never deadlocks.

A request's `Share` is its reservation in the `Budget`. `grow(size)` enlarges it to that size, or returns False and queues the
request; `give_back` releases it. One request at a time may exceed the limit, so that incomplete requests cannot deadlock.
"""

import random

import pytest
from tinykraft.server.quotas.request_budget import Budget, Share


class Request:
    """A fake request that counts how often memory was granted to it after a wait."""

    def __init__(self, budget: Budget, size: int) -> None:
        self.size = size
        self.share = Share(budget, self._on_room)
        self.granted = 0

    def _on_room(self) -> None:
        self.granted += 1


def test_only_one_request_may_exceed_the_limit() -> None:
    budget = Budget(100)
    first, second, third, fourth = (Request(budget, 0) for _ in range(4))
    assert first.share.grow(60)
    assert second.share.grow(40)
    assert not budget.is_contended
    assert third.share.grow(500), "one request may exceed the budget, or it could never be served"
    assert not fourth.share.grow(1)
    assert (budget.is_contended, fourth.share.is_waiting, fourth.granted) == (True, True, 0)
    third.share.give_back()
    assert (budget.is_contended, fourth.share.is_waiting, fourth.granted) == (False, False, 1)
    for request in (first, second, fourth):
        request.share.give_back()
    assert budget.used_bytes == 0


def test_waiting_requests_are_admitted_in_order() -> None:
    """A small request that would fit waits behind a large one, which would else wait for ever."""
    budget = Budget(100)
    holders = [Request(budget, 0) for _ in range(3)]
    assert [request.share.grow(size) for request, size in zip(holders, (50, 40, 100), strict=True)] == [True] * 3
    large, small = Request(budget, 0), Request(budget, 0)
    assert not large.share.grow(90)
    assert not small.share.grow(5)
    holders[2].share.give_back()
    assert (large.granted, small.granted) == (1, 0)
    large.share.give_back()
    assert small.granted == 1


def test_cancelled_request_leaves_the_queue() -> None:
    budget = Budget(10)
    holder, beyond, gone, last = (Request(budget, 0) for _ in range(4))
    assert holder.share.grow(10)
    assert beyond.share.grow(10)
    for request in (gone, last):
        assert not request.share.grow(10)
    gone.share.give_back()
    beyond.share.give_back()
    assert (gone.granted, last.granted, budget.used_bytes) == (0, 1, 20)


@pytest.mark.ci
@pytest.mark.parametrize("seed", range(50))
def test_random_interleavings_finish_within_the_bound(seed: int) -> None:
    """Requests hold memory that others wait for, and some are cancelled before they are complete."""
    rng = random.Random(seed)
    budget = Budget(1000)
    requests = [Request(budget, rng.randint(1, 700)) for _ in range(60)]
    left = list(requests)
    while left:
        able = [request for request in left if not request.share.is_waiting]
        assert able, "deadlock: every request is waiting"
        request = rng.choice(able)
        if request.share.held_bytes == request.size or rng.randrange(20) == 0:
            request.share.give_back()
            left.remove(request)
        else:
            request.share.grow(min(request.size, request.share.held_bytes + rng.randint(1, 300)))
        assert budget.used_bytes <= 1000 + 700  # the limit plus the largest request
    assert budget.used_bytes == 0
